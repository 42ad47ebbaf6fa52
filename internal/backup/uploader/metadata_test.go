package uploader

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

func TestMirrorCredentialsAreNotBackedUp(t *testing.T) {
	m := &metadata.Mirror{Name: "old"}
	image, err := metadata.FromSnapshot(1, append(metadata.Empty().MirrorCredentialsRecords(m, metadata.MirrorCredentials{Data: []byte("secret")}), m.Record()))
	check(t, err)
	c, err := contentOf(image)
	check(t, err)
	if stored := string(image.MirrorCredentials(m).Data); stored != "secret" || len(c.Public)+len(c.Secret) > 0 {
		t.Errorf("the image has the credentials %q, and the backup has %+v", stored, c)
	}
}
