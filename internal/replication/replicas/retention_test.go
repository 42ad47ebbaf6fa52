package replicas

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

func TestFutureTimestampThatStopsRetentionIsLogged(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	var logged strings.Builder
	*w.opts.Log = *slog.New(slog.NewTextHandler(&logged, nil))
	w.create("present", 1)
	w.create("microseconds", 2)
	w.mustAppend("present", 0, 10, 1)
	for i := range int32(2) {
		w.appendAt("microseconds", i, 10, time.UnixMilli(w.now.UnixMicro()))
	}
	w.flush()
	w.ok(w.disks[0].retention.Check())
	if log := logged.String(); strings.Count(log, "future timestamps") != 1 || !strings.Contains(log, `deletes nothing" topic=microseconds`) {
		t.Errorf("want one warning that names the topic:\n%s", log)
	}
}

// The roll of an expired active segment needs space. Without a reserve, the sealed segments must expire nevertheless.
func TestRetentionOnAFullDisk(t *testing.T) {
	for _, hasReserve := range []bool{true, false} {
		mem := vfs.NewMem()
		w := newFixture(t, mem)
		w.start()
		w.create("x", 1, smallSegments)
		w.mustAppend("x", 0, 90_000, 2)
		w.flush()
		w.takeRecoveryPoints()
		log := w.mustPartition("x", 0).Log()
		want := log.End()
		if !hasReserve {
			w.ok(mem.Remove(w.dirs[0].LogPath(datadir.ReserveFile)))
			want = log.ActiveBase()
		}
		u, err := mem.DiskUsage("/")
		w.ok(err)
		mem.SetCapacity(u.Used)
		w.now = w.now.AddDate(1, 0, 0)
		if err := w.disks[0].retention.Check(); log.Start() != want {
			t.Errorf("reserve %t: log start offset %d, want %d: %v", hasReserve, log.Start(), want, err)
		}
		mem.SetCapacity(0)
	}
}
