package rfc46

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
)

// Stretch says that a consumer has received or passed an epoch's records before To. They used the sequence numbers from From on.
type Stretch struct {
	Epoch    EpochID
	From, To uint64
}

// History lists the latest epochs that a consumer has had of a partition, on any branch.
type History []Stretch

// maxStretches limits a History, which is saved with each position. Stores resolve the branches that begin before it.
const maxStretches = 16

// Add notes a record, and with it the earlier ones of its epoch. It may modify h.
func (h History) Add(e Epoch, sequence uint64) History { return h.extend(e, sequence+1) }

func (h History) extend(e Epoch, to uint64) History {
	if s := h.find(e.ID); s != nil {
		s.To = max(s.To, to)
		return h
	}
	if e.ID == 0 {
		return h
	}
	if e.Parent != 0 && e.Base > 0 && h.find(e.Parent) == nil && !h.uses(e.Base-1, e.Base) {
		h = append(h, Stretch{e.Parent, e.Base - 1, e.Base})
	}
	for len(h) >= maxStretches {
		oldest := slices.Index(h, slices.MinFunc(h, func(a, b Stretch) int { return cmp.Compare(a.Epoch, b.Epoch) }))
		h = slices.Delete(h, oldest, oldest+1)
	}
	return append(h, Stretch{e.ID, e.Base, to})
}

func (h History) find(id EpochID) *Stretch {
	for i := len(h) - 1; i >= 0; i-- {
		if h[i].Epoch.Is(id) {
			return &h[i]
		}
	}
	return nil
}

// end returns one past the last record that the consumer has had of an epoch, or 0.
func (h History) end(id EpochID) uint64 {
	if s := h.find(id); s != nil {
		return s.To
	}
	return 0
}

// uses reports whether any epoch has used a sequence number in [from, to).
func (h History) uses(from, to uint64) bool {
	return from < to && slices.ContainsFunc(h, func(s Stretch) bool { return max(from, s.From) < min(to, s.To) })
}

// hasMissed reports whether a tip proves that the consumer lacks a record before next: it has had another one in its place, or one
// of an earlier epoch after it.
func (h History) hasMissed(t Tip, next uint64) bool {
	own := h.find(t.ID)
	if own == nil && t.Parent != 0 && h.end(t.Parent) < t.Base && h.uses(t.Base-1, min(t.Base, next)) {
		return true
	}
	from, to := t.Base, min(t.Last+1, next)
	if own != nil {
		from = own.To
	}
	return from < to && (h.uses(from, to) || slices.ContainsFunc(h, func(s Stretch) bool { return t.ID.isAfter(s.Epoch) && s.To > from }))
}

// MarshalText implements [encoding.TextMarshaler]. The text is short enough for the metadata of a commit.
func (h History) MarshalText() ([]byte, error) {
	var b []byte
	for _, s := range h {
		b = binary.AppendUvarint(binary.AppendUvarint(binary.BigEndian.AppendUint64(b, uint64(s.Epoch)), s.From), s.To)
	}
	return base64.RawStdEncoding.AppendEncode(nil, b), nil
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (h *History) UnmarshalText(text []byte) error {
	var v fields
	v.rest, v.err = base64.RawStdEncoding.AppendDecode(nil, text)
	for *h = nil; len(v.rest) > 0 && v.err == nil; {
		s := Stretch{Epoch: v.epochID(), From: v.next(0, MaxSequence)}
		s.To = v.next(s.From, MaxSequence+1)
		*h = append(*h, s)
	}
	if v.err != nil || len(*h) > maxStretches {
		return errors.New("rfc46: malformed epochs")
	}
	return nil
}
