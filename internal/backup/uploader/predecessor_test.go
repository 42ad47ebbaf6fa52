package uploader

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The store has a backup of topic 1 at metadata offset 100. Another process with the same cluster id then starts.
func TestBackupsOfAnotherClusterWithTheSameIDAreKept(t *testing.T) {
	for name, c := range map[string]struct {
		topic      byte
		end        model.Offset
		hasObjects bool
		want       error
	}{
		"restarted":                 {1, 200, true, nil},
		"restarted without changes": {1, 100, true, nil},
		"topic deleted":             {2, 200, false, nil},
		"formatted again":           {2, 200, true, errForeignBackups},
		"rolled back":               {1, 50, true, errForeignBackups},
	} {
		ctx, store := context.Background(), objstore.NewDirectory(vfs.NewMem(), "/bucket")
		check(t, remote.Claim(ctx, store, "castle"))
		check(t, backUpOnce(t, store, 1, 100))
		if c.hasObjects {
			check(t, store.Put(ctx, remote.TopicPrefix(model.UUID{1})+"0/segment", objstore.Bytes(nil)))
		}
		err := backUpOnce(t, store, c.topic, c.end)
		all, listErr := objstore.ListAll(ctx, store, backup.Metadata.Prefix(), "")
		if check(t, listErr); !errors.Is(err, c.want) || (len(all) == 2) != (c.want == nil) {
			t.Errorf("%s: got %v and %d backups, want %v", name, err, len(all), c.want)
		}
	}
}

// backUpOnce runs one step of a new uploader, whose cluster has one tiered topic.
func backUpOnce(t *testing.T, store objstore.Store, topic byte, end model.Offset) error {
	m := wire.NewTopicRecord()
	m.Name, m.TopicID = "events", model.UUID{topic}
	image, err := metadata.FromSnapshot(end, []metadata.Record{
		{Message: m}, metadata.RemoteTopic{Topic: m.TopicID, StorageID: model.UUID{topic}, State: metadata.RemoteLive}.Record(),
	})
	check(t, err)
	u := newUploader(Options{
		Store: store, ClusterID: "castle", Config: &config.RemoteStorage{BackupInterval: time.Minute}, Counters: new(Counters), Now: time.Now,
		CheckOwner:   func(ctx context.Context) (int64, error) { return 1, remote.CheckOwner(ctx, store, "castle") },
		Image:        func() *metadata.Image { return image },
		IsController: func() bool { return true },
	})
	return u.step(context.Background())
}
