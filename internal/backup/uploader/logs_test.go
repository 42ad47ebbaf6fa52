package uploader

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

func TestBackupsOfManyDeletedTopicsGoAfterTheGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		image := metadata.Empty()
		u := newLogUploader(&destination{Options: Options{
			Store: objstore.NewDirectory(vfs.NewMem(), "/bucket"), ClusterID: "castle", Config: &config.RemoteStorage{BackupInterval: time.Minute},
			Image: func() *metadata.Image { return image }, IsController: func() bool { return true }, Log: slog.New(slog.DiscardHandler),
			CheckOwner: func(context.Context) (int64, error) { return 0, nil },
		}})
		expectAfter := func(d time.Duration, want int) {
			t.Helper()
			for began := time.Now(); time.Since(began) < d; time.Sleep(tick) {
				check(t, u.deleteTopics(t.Context(), nil))
			}
			if left, err := u.chunks.Topics(t.Context()); len(left) != want || err != nil {
				t.Fatalf("%d topics have backups, want %d: %v", len(left), want, err)
			}
		}
		for i := range 300 {
			check(t, u.chunks.AddTopic(t.Context(), model.TopicID{1, byte(i), byte(i >> 8)}))
		}
		expectAfter(deletedGrace, 300)
		check(t, u.chunks.AddTopic(t.Context(), model.TopicID{2})) // The controller has never seen this topic.
		expectAfter(2*time.Minute, 1)
		expectAfter(deletedGrace+2*time.Minute, 0)
	})
}
