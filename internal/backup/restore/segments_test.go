package restore

import (
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// FuzzSegments checks that the batches of a chunk are rejected, or become a log in which recovery finds no damage.
func FuzzSegments(f *testing.F) {
	const start, end = 5, 1 << 34 // No segment can span that many offsets.
	var chunk []byte
	for i, base := range []model.Offset{0, 4, 100, 1 << 33} {
		b := record.NewBuilder(record.BuilderOptions{BaseOffset: base, LeaderEpoch: model.Epoch(i)})
		_ = errors.Join(b.Add(record.Record{Key: []byte("a")}), b.Add(record.Record{Key: []byte("b")}))
		chunk, _, _ = b.Build(chunk)
		f.Add(chunk)
	}
	f.Add(chunk[:len(chunk)-1])
	f.Fuzz(func(t *testing.T, batches []byte) {
		w := segmentWriter{fsys: vfs.NewMem(), dir: "/log", base: start, next: start, end: end}
		err := errors.Join(w.fsys.MkdirAll(w.dir), w.write(batches), w.finish())
		if errors.Is(err, backup.ErrCorrupt) && string(batches) != string(chunk) {
			return
		}
		log, openErr := commitlog.Open(w.fsys, w.dir, commitlog.Options{})
		if err := errors.Join(err, openErr); err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		if log.Start() != start || log.End() != end || log.Lost() || len(log.Damaged()) > 0 {
			t.Errorf("the log has offsets %d to %d, and the damage %v", log.Start(), log.End(), log.Damaged())
		}
	})
}
