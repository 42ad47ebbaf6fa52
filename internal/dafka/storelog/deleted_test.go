package storelog

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

func TestStoreNamesOnlyTheEpochThatItHasDeleted(t *testing.T) {
	p, old, other := part("a", "P"), rfc46.ProducerEpochID(0, time.Time{}, "a"), rfc46.ProducerEpochID(0, time.Time{}, "b")
	for name, c := range map[string]struct {
		next rfc46.Epoch
		want rfc46.EpochID
	}{
		"the same epoch": {rfc46.Epoch{ID: old}, old},
		"the next epoch": {rfc46.Epoch{ID: other, Base: 10, Parent: old}, old},
		"another branch": {rfc46.Epoch{ID: other, Base: 5, Parent: old}, 0},
	} {
		h := newHarness(t, Options{Sync: true, Age: time.Hour})
		expect := func(start uint64, deleted rfc46.EpochID) {
			t.Helper()
			if got := h.logs.Holding(p); got.Start != start || got.Deleted != deleted {
				t.Errorf("%s: holds %+v, want the epoch %d before %d", name, got, deleted, start)
			}
		}
		first, second := run(p, 0, 10), run(p, 10, 10)
		first.Epoch, second.Epoch = rfc46.Epoch{ID: old}, c.next
		h.append(first)
		h.wait(2 * time.Hour)
		expect(10, old)
		h.restart()
		expect(10, old)
		h.append(second)
		expect(10, c.want)
		h.restart()
		expect(10, c.want)
		h.wait(2 * time.Hour)
		expect(20, c.next.ID)
	}
}
