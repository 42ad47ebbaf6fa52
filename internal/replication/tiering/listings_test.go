package tiering

import (
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

func TestOldestListingsAreDropped(t *testing.T) {
	m := new(Manager)
	m.mu.tasks = map[model.Partition]*task{}
	var tasks []*task
	for i := range 5 { // Each has 100 segments. The even ones lead, and the odd ones are read.
		x, c, used := new(task), catalog.Catalog{Segments: make([]catalog.Segment, 100)}, time.Unix(int64(i), 0)
		if i%2 == 0 {
			x.leader = leaderState{catalog: c, lastUsed: used}
		} else {
			x.view.Store(&view{catalog: c, listed: used})
		}
		tasks = append(tasks, x)
	}
	for i, x := range slices.Backward(tasks) { // A small map often iterates in the order of insertion, which would hide a missing sort.
		m.mu.tasks[model.Partition{Index: int32(i)}] = x
	}
	tasks[0].cancel = func() {} // Its step is running.
	for _, c := range []struct {
		limit, counted int64 // In segments.
		kept           []int
	}{{400, 400, []int{0, 1, 2, 3, 4}}, {399, 300, []int{0, 2, 3, 4}}, {200, 200, []int{0, 3, 4}}, {1, 100, []int{0, 4}}} {
		m.trimListingsLocked(c.limit * listedBytes)
		var kept []int
		for i, x := range tasks {
			if x.view.Load() != nil || x.leader.catalog.Segments != nil || !x.leader.lastUsed.IsZero() {
				kept = append(kept, i)
			}
		}
		if counted := m.listingBytes.Load() / listedBytes; !slices.Equal(kept, c.kept) || counted != c.counted {
			t.Errorf("with room for %d segments: kept %v and counted %d, want %v and %d", c.limit, kept, counted, c.kept, c.counted)
		}
	}
}
