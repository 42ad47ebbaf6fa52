package quorum

import (
	"crypto/rand"
	"log/slog"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Earlier releases treated the formatted snapshot's records as committed state, so their logs contain no
// metadata.version. Such a directory keeps the snapshot's records, and they are not appended again.
func TestLogThatBuildsOnFormattedSnapshot(t *testing.T) {
	dir, err := datadir.Open(vfs.NewMem(), "/data", datadir.Identity{Node: 1}, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	formatted := []metadata.Record{{Message: metadata.FeatureRecord(metadata.MetadataVersion, 30)}, {Message: metadata.FeatureRecord("group.version", 1)}}
	if err := WriteInitialSnapshot(dir.FS(), dir.Path(), formatted, nil, time.Now()); err != nil {
		t.Fatal(err)
	}
	openAndClose := func(o Options, first ...metadata.Record) *metadata.Image {
		o.Dir, o.Self, o.Now, o.Log = dir, 1, time.Now, slog.New(slog.DiscardHandler)
		q, err := Open(o, first)
		if err != nil {
			t.Fatal(err)
		}
		defer q.Close()
		return q.Image()
	}
	openAndClose(Options{}, metadata.Record{Message: metadata.FeatureRecord("group.version", 0)}) // Write a log without a metadata.version record.
	image := openAndClose(Options{CompleteFormat: func(r []metadata.Record) ([]metadata.Record, error) { return r, nil }})
	if level, group := image.Feature(metadata.MetadataVersion), image.Feature("group.version"); level != 30 || group != 0 {
		t.Errorf("metadata.version %d and group.version %d, want 30 and 0", level, group)
	}
}
