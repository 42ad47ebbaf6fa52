// Package catalog decides what a partition's objects in remote storage mean: which segments hold a replica's records,
// where its log starts, and which objects may be deleted. It works on listings and does no I/O.
//
// Everything rests on one property of replication: an offset and a leader epoch identify a record, and with it all
// earlier records. A remote segment therefore belongs to a replica's log exactly as far as their leader epochs agree,
// regardless of which node uploaded it and when.
package catalog

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// Segment describes one upload of the batches in [Base, End). All its fields are part of its objects' names, so a
// listing is enough to build a catalog.
type Segment struct {
	Base, End model.Offset
	// LastEpoch is the leader epoch of the last record, or model.NoEpoch.
	LastEpoch model.Epoch
	// Writer is the leader epoch in which the segment was uploaded.
	Writer model.Epoch
	// MaxTimestamp is the greatest timestamp in Unix milliseconds or, if no record has one, when the segment was
	// uploaded.
	MaxTimestamp int64
	// Size is the length of the batches in bytes.
	Size int64
	// AbortedFrom is the lowest first offset of the transactions whose abort markers are in this segment, or
	// model.NoOffset if there are none.
	AbortedFrom model.Offset
	// Attempt is random, so that no object is ever written twice.
	Attempt uint64
}

// Name returns the name that the segment's objects share. Names sort by end offset.
func (s Segment) Name() string {
	return fmt.Sprintf("%s_%d_%d_%d_%d_%d_%d_%016x", padded(s.End), s.Base, s.LastEpoch, s.Writer, s.MaxTimestamp, s.Size, s.AbortedFrom, s.Attempt)
}

func padded(o model.Offset) string { return fmt.Sprintf("%020d", int64(o)) }

// NameBelow returns a string that sorts below the name of every marker and of every segment that ends above
// offset, and above the names of all other segments.
func NameBelow(offset model.Offset) string { return padded(offset + 1) }

// ParseSegment is the reverse of [Segment.Name].
func ParseSegment(name string) (s Segment, ok bool) {
	fields := strings.Split(name, "_")
	var n [7]int64
	if len(fields) != len(n)+1 {
		return s, false
	}
	// A field that does not parse fails the comparison below.
	for i := range n {
		n[i], _ = strconv.ParseInt(fields[i], 10, 64)
	}
	attempt, _ := strconv.ParseUint(fields[len(n)], 16, 64)
	s = Segment{
		End: model.Offset(n[0]), Base: model.Offset(n[1]), LastEpoch: model.Epoch(n[2]), Writer: model.Epoch(n[3]),
		MaxTimestamp: n[4], Size: n[5], AbortedFrom: model.Offset(n[6]), Attempt: attempt,
	}
	return s, s.Name() == name && s.Base >= 0 && s.End > s.Base && s.Size >= 0
}

// StartMarker records that the leader of an epoch moved the log start offset. A leader writes one before it deletes
// segments, so that a reader can tell deleted records from lost ones.
type StartMarker struct {
	Offset model.Offset
	Writer model.Epoch
}

// Name returns the name of the marker's object.
func (m StartMarker) Name() string { return fmt.Sprintf("start_%s_%d", padded(m.Offset), m.Writer) }

// ParseStartMarker is the reverse of [StartMarker.Name].
func ParseStartMarker(name string) (m StartMarker, ok bool) {
	offset, writer, _ := strings.Cut(strings.TrimPrefix(name, "start_"), "_")
	// A field that does not parse fails the comparison below.
	o, _ := strconv.ParseInt(offset, 10, 64)
	e, _ := strconv.ParseInt(writer, 10, 32)
	m = StartMarker{model.Offset(o), model.Epoch(e)}
	return m, m.Name() == name && m.Offset >= 0
}

// AsideMarker records that the leader of an epoch found a segment with records that are not in its log. The segment is
// kept for a while after that, so that an operator can save them.
type AsideMarker struct {
	Segment Segment
	Writer  model.Epoch
	// Time is in Unix milliseconds.
	Time int64
}

// Name returns the name of the marker's object.
func (m AsideMarker) Name() string {
	return fmt.Sprintf("aside_%d_%d_%s", m.Time, m.Writer, m.Segment.Name())
}

// ParseAsideMarker is the reverse of [AsideMarker.Name].
func ParseAsideMarker(name string) (m AsideMarker, ok bool) {
	fields := strings.SplitN(name, "_", 4)
	if len(fields) != 4 {
		return m, false
	}
	// A field that does not parse fails the comparison below.
	m.Time, _ = strconv.ParseInt(fields[1], 10, 64)
	e, _ := strconv.ParseInt(fields[2], 10, 32)
	m.Writer = model.Epoch(e)
	m.Segment, ok = ParseSegment(fields[3])
	return m, ok && m.Name() == name
}
