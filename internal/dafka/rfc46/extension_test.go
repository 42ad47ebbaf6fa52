package rfc46

import (
	"bytes"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// An extension survives a round trip, and leaves the bytes that other nodes read as they are.
func FuzzExtension(f *testing.F) {
	for _, kind := range []Kind{Record, Ack, Head, DirectHead, Seek, Position, End, EpochOf} {
		m := aged(record(kind, "C", "P", "t", 99), time.Hour)
		m.Detail = &Detail{Store: "S", Start: 3, Gaps: Ranges{{3, 5}, {70, 100}}, ReleasedAge: 9, Unstored: true, Unverified: true, HasBranch: true}
		m.Detail.Deleted, m.Detail.History = 7, History{{To: 2}, {8, 2, 90, true}}
		m.Detail.Members = Members{{"A", "host:/store", 0}, {"B", "", 301}}
		m.Epoch, m.Detail.IsPublisher, m.Detail.Tips = Epoch{7, 90, 6}, true, []Tip{{Epoch{6, 2, 0}, 69}}
		frame := Append(nil, m)
		var got Message
		if err := got.Parse(frame); err != nil || got.Age != m.Age || got.Epoch != m.Epoch || !cmp.Equal(got.Detail, m.Detail) {
			f.Errorf("%c: %+v, %v", kind, got, err)
		}
		f.Add(frame)
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		var m, again Message
		if m.Parse(frame) != nil {
			return
		}
		frame = Append(nil, &m)
		if err := again.Parse(frame); err != nil || !cmp.Equal(m, again) {
			t.Fatalf("%+v became %+v: %v", m, again, err)
		}
		if h := m.Holding(); m.Detail != nil && h.Held().Count()+h.Gaps.Count() != h.End-h.Start {
			t.Errorf("%+v is inconsistent", h)
		}
		if m.Age, m.Epoch, m.Detail = 0, (Epoch{}), nil; !bytes.HasPrefix(frame, Append(nil, &m)) {
			t.Errorf("%x does not begin with the plain message", frame)
		}
	})
}
