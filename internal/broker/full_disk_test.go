package broker

import (
	"net/http"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// While a disk is too full for records everybody who looks is told, from the first refused record on. The node stays ready:
// reading and deleting go on, and nobody may be kept from them.
func TestFullDiskIsShown(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.create("t")
		f := func(full bool) {
			t.Helper()
			code, ready := get(t, w.b, "/ready")
			if said := ready == "ready\n/a is full: records are refused until there is space\n"; code != http.StatusOK || said != full {
				t.Errorf("full %v: /ready says %d %q", full, code, ready)
			}
			_, page := get(t, w.b, "/metrics")
			if said := strings.Contains(page, "\nbarnabas_datadir_full{dir=\"/a\"} 1\n"); said != full {
				t.Errorf("full %v: /metrics says %v", full, said)
			}
			d := ask[*wire.DescribeLogDirsResponse](w.main(), wire.NewDescribeLogDirsRequest()).Results[0]
			if (d.UsableBytes == 0) != full || d.TotalBytes == 0 {
				t.Errorf("full %v: %d of %d bytes are usable", full, d.UsableBytes, d.TotalBytes)
			}
		}
		f(false)
		w.mem.SetCapacity(40 << 20)
		for n := 0; w.produce("t", w.records(record.BuilderOptions{}, strings.Repeat("x", 900_000))).ErrorCode == 0; n++ {
			if n > 100 {
				t.Fatal("the disk does not fill")
			}
		}
		f(true)
	})
}
