package partition

import (
	"testing"

	"github.com/barnabas-log/barnabas/record"
)

// A former leader is truncated while a recovery point is in progress. If the producer snapshot of that recovery
// point survived, the producer's retry would be acknowledged as a duplicate without being in the log.
func TestRetryOfTruncatedBatchIsNotDuplicate(t *testing.T) {
	p := newReplicaPair(t, "durability", "os")
	mine := func(seq int32, v string) record.Batch {
		return batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 7, Sequence: seq}}, v)
	}
	p.elect(1, 1)
	appendValues(t, p.nodes[1], "a")
	p.fetch(2)
	p.fetch(2)
	if _, err := p.nodes[1].Append(mine(0, "precious"), true, now); err != nil { // Offset 1, neither replicated nor acknowledged.
		t.Fatal(err)
	}
	m, err := p.nodes[1].BeginRecoveryPoint() // The recovery point stays in progress, as during a slow sync.
	if err != nil {
		t.Fatal(err)
	}
	p.elect(2, 2)
	for i, v := range []string{"b", "c", "d"} {
		if _, err := p.nodes[2].Append(batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 9, Sequence: int32(i)}}, v), true, now); err != nil {
			t.Fatal(err)
		}
	}
	p.fetch(1) // Truncated to offset 1.
	if _, err := m.Finish(); err != nil {
		t.Fatal(err)
	}
	p.fetch(1) // Node 1 now has b and c, but not d.
	p.fetch(1)
	// Node 2 appends a record that node 1 fetches but that is not committed. Another leader change truncates node 1 a
	// second time, above the snapshot.
	appendValues(t, p.nodes[2], "e")
	p.fetch(1)
	p.elect(3, 1)
	appendValues(t, p.nodes[1], "f") // Never replicated.
	p.elect(4, 2)
	appendValues(t, p.nodes[2], "g")
	for range 4 {
		p.fetch(1)
	}
	p.fetch(1)
	p.elect(5, 1)
	a, err := p.nodes[1].Append(mine(0, "precious"), true, now) // The producer's retry.
	if err == nil && a.Duplicate {
		t.Error("the retry was acknowledged as a duplicate but is not in the log")
	}
}
