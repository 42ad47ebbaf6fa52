package commitlog

import (
	"runtime"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// The cost of indexing an aborted transaction does not grow with their number in the segment.
func TestAppendAbortedCostIsConstant(t *testing.T) {
	bytesEach := func(n int) uint64 {
		l := mustOpen(t, vfs.NewMem(), Options{})
		defer l.Close()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range model.Offset(n) {
			if err := l.AppendAborted(AbortedTxn{1, 2 * i, 2*i + 1, 2*i + 2}); err != nil {
				t.Fatal(err)
			}
		}
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / uint64(n)
	}
	if few, many := bytesEach(1000), bytesEach(20_000); many > 4*few {
		t.Errorf("each takes %d bytes among 1000, and %d among 20,000", few, many)
	}
}
