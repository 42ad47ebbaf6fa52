package mesh

import (
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// oneEpoch is a source whose log has no gap, and only records of one epoch.
type oneEpoch struct {
	rfc46.Index
	epoch rfc46.Epoch
}

func (s oneEpoch) Respond(a *Response) {
	a.Add(nil, 0, s.epoch)
	a.Gap = 0 // A store sets the result of its read afterwards.
}

func (oneEpoch) Unverified() bool { return false }

// Without that response, a consumer would wait forever for a branch that no store has.
func TestFetchOfAnotherEpochGetsAGap(t *testing.T) {
	d := NewFetchServer(rfc46.NewReader(rfc46.ReaderOptions{Address: "R", Writer: "W"}))
	d.Machine.SetHolding(rfc46.Partition{Subject: "t", Address: "P"}, rfc46.Holding{End: 20})
	d.Machine.Handle(&rfc46.Message{
		Kind: rfc46.Fetch, Topic: []byte("P"), Address: []byte("C"), Subject: []byte("t"), Sequence: 5, Count: 3,
		Epoch: rfc46.Epoch{ID: rfc46.LeaderEpochID(1, 1)},
	})
	d.turn(t.Context(), oneEpoch{epoch: rfc46.Epoch{ID: rfc46.LeaderEpochID(2, 1)}})
	if sends := d.Machine.Drain(); len(sends) != 1 || !slices.Equal(sends[0].Detail.Gaps, rfc46.Span(5, 8)) {
		t.Errorf("the server sends %+v", sends)
	}
}
