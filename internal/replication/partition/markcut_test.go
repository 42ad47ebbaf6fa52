package partition

import (
	"testing"

	"github.com/barnabas-log/barnabas/record"
)

// A mark is under way while a former leader is cut: what a producer then writes again is taken for a
// duplicate, and acknowledged without being in the log.
func TestNoDuplicateOfCutRecords(t *testing.T) {
	p := newPair(t, "durability", "os")
	mine := func(seq int32, v string) record.Batch {
		return batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 7, Sequence: seq}}, v)
	}
	p.lead(1, 1)
	add(t, p.of[1], "a")
	p.fetch(2)
	p.fetch(2)
	if _, err := p.of[1].Append(mine(0, "precious"), true, now); err != nil { // Offset 1, never copied, never acknowledged.
		t.Fatal(err)
	}
	m, err := p.of[1].BeginMark() // The keeper is at work: its sync takes a while.
	if err != nil {
		t.Fatal(err)
	}
	p.lead(2, 2)
	for i, v := range []string{"b", "c", "d"} {
		if _, err := p.of[2].Append(batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 9, Sequence: int32(i)}}, v), true, now); err != nil {
			t.Fatal(err)
		}
	}
	p.fetch(1) // Cut to 1.
	if _, err := m.Finish(); err != nil {
		t.Fatal(err)
	}
	p.fetch(1) // Has b, c and not d.
	p.fetch(1)
	// Node 2 appends what node 1 gets, and does not commit.
	// Another change of leaders cuts node 1 a second time, above the snapshot.
	add(t, p.of[2], "e")
	p.fetch(1)
	p.lead(3, 1)
	add(t, p.of[1], "f") // Never copied.
	p.lead(4, 2)
	add(t, p.of[2], "g")
	for range 4 {
		p.fetch(1)
	}
	p.fetch(1)
	p.lead(5, 1)
	a, err := p.of[1].Append(mine(0, "precious"), true, now) // The producer's retry.
	if err == nil && a.Duplicate {
		t.Error("acknowledged, and not in the log")
	}
}
