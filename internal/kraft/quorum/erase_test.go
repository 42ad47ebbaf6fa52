package quorum

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

func TestUnencryptedCredentialsLeaveTheDiskWhenTheyAreReplaced(t *testing.T) {
	for _, restart := range []bool{false, true} {
		disk, canSnapshot := vfs.NewMem(), true
		options := func(o *Options) { o.AllLogsCreated = func() bool { return canSnapshot } }
		n, secret := mustStart(t, disk, options), []byte("correct horse battery staple")
		store := func(c metadata.MirrorCredentials) {
			err := cmp.Or(n.propose(func(image *metadata.Image) ([]metadata.Record, error) {
				return image.MirrorCredentialsRecords(&metadata.Mirror{Name: "m"}, c), nil
			}))
			if err != nil {
				t.Fatal(err)
			}
		}
		filesWithSecret := func() (names []string) {
			files, _ := disk.ReadDir(n.Quorum.dir)
			for _, f := range files {
				content, _ := vfs.ReadFile(disk, n.path(f.Name), 1<<20)
				if bytes.Contains(content, base64.StdEncoding.AppendEncode(nil, secret)) {
					names = append(names, f.Name)
				}
			}
			return names
		}
		store(metadata.MirrorCredentials{Data: secret})
		if err := n.writeSnapshot(); err != nil || len(filesWithSecret()) != 2 {
			t.Fatalf("want the secret in a segment and a snapshot, got %v, %v", filesWithSecret(), err)
		}
		canSnapshot = !restart
		store(metadata.MirrorCredentials{KeyID: "A", Data: []byte("encrypted")})
		if canSnapshot = true; restart {
			n.stop()
			n = mustStart(t, disk, options)
			n.mustCreate(t, "later", 1)
		}
		if left := filesWithSecret(); left != nil {
			t.Errorf("restart %v: %v still have the secret", restart, left)
		}
	}
}
