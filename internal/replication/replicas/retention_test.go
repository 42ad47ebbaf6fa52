package replicas

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

func TestFutureTimestampThatStopsRetentionIsLogged(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	var logged strings.Builder
	w.opts.Log = slog.New(slog.NewTextHandler(&logged, nil))
	w.create("present", 1)
	w.create("microseconds", 2)
	w.mustAppend("present", 0, 10, 1)
	for i := range int32(2) {
		w.appendAt("microseconds", i, 10, time.UnixMilli(w.now.UnixMicro()))
	}
	w.flush()
	w.ok(w.disks[0].retention.check())
	if log := logged.String(); strings.Count(log, "future timestamps") != 1 || !strings.Contains(log, `deletes nothing" topic=microseconds`) {
		t.Errorf("want one warning that names the topic:\n%s", log)
	}
}
