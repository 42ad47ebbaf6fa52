package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/ops/records/writer"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// A read of an original also takes the records after it, up to these limits, because letters come in runs.
	readAheadOffsets = 1000
	readAheadBytes   = 256 << 10
	// While the letters go on at the end of what was read, those limits double, up to this factor.
	maxReadAheadFactor = 16
)

// originals reads the records that the letters of share groups point to, with the caller's rights.
type originals struct {
	*Options
	m       *cluster.Map
	windows map[model.Partition]*window
	// bytes counts what was read since the windows were last emptied.
	bytes int
}

// window has some consecutive records of a partition.
type window struct {
	// start and end are the offsets of the partition's committed records.
	start, end model.Offset
	// from and until are the offsets for which records is complete.
	from, until model.Offset
	records     []*cluster.Record
	// factor multiplies the limits of the next read.
	factor int
	// failure is why the partition cannot be read. It is kept, so that an outage costs one timeout and not one for each letter.
	failure error
}

func newOriginals(d *DeadLetters) *originals {
	return &originals{Options: &d.Options, m: d.Cluster, windows: map[model.Partition]*window{}}
}

// restore finds the original of a share group's letter. It sets l.source, and gives the letter the original's key and value.
// Otherwise it says why not. A letter with a copy of the key and value can be sent even then.
func (x *originals) restore(ctx context.Context, l *Letter, letter *cluster.Record, o origin) (problem string, err error) {
	const isGone = "the origin no longer has the record, or its transaction is not committed"
	id := l.header(topicIDHeader)
	if id != "" && id != o.id.String() || l.Partition >= o.partitions {
		return isGone, nil
	}

	found, err := x.at(ctx, model.Partition{Topic: l.Topic, Index: l.Partition}, l.offset)
	switch {
	case ctx.Err() != nil:
		return "", context.Cause(ctx)
	case writer.IsDenied(err):
		return "you may not read the origin, which has the record", nil
	case err != nil && hasPayload(letter): // After the outage, the letter can go back with its headers.
		return "", fmt.Errorf("read the record of %s: %w", positionOf(letter), err)
	case err != nil:
		return fmt.Sprintf("partition %d of the origin cannot be read: %v", l.Partition, err), nil
	case found == nil:
		return isGone, nil
	case hasPayload(letter) && !(bytes.Equal(letter.Key, found.Key) && bytes.Equal(letter.Value, found.Value)):
		return "the origin has another record at that offset", nil
	case !hasPayload(letter) && id == "" && found.Timestamp.After(letter.Timestamp):
		return "the origin's record at that offset is newer than the letter, so it may be another one", nil
	}
	l.source, letter.Key, letter.Value = found, found.Key, found.Value
	return "", nil
}

func hasPayload(r *cluster.Record) bool { return r.Key != nil || r.Value != nil }

// at returns nil if the partition has no committed record at the offset.
func (x *originals) at(ctx context.Context, p model.Partition, offset model.Offset) (*cluster.Record, error) {
	w := x.windows[p]
	if w == nil {
		w = x.open(ctx, p)
		x.windows[p] = w
	}
	if w.failure != nil || offset < w.start || offset >= w.end {
		return nil, w.failure
	}
	if offset < w.from || offset >= w.until {
		if w.failure = x.fill(ctx, w, p, offset); w.failure != nil {
			return nil, w.failure
		}
	}

	i, isFound := slices.BinarySearchFunc(w.records, offset, func(r *cluster.Record, o model.Offset) int { return int(r.Offset - o) })
	if !isFound {
		return nil, nil
	}
	return w.records[i], nil
}

func (x *originals) open(ctx context.Context, p model.Partition) *window {
	ctx, cancel := context.WithTimeout(ctx, x.timeout())
	defer cancel()
	starts, err := lookup.OffsetsAt(ctx, admin.New(x.m), []model.Partition{p}, lookup.Earliest, consume.ReadCommitted)
	if err != nil {
		return &window{failure: err}
	}
	ends, err := lookup.OffsetsAt(ctx, admin.New(x.m), []model.Partition{p}, lookup.Latest, consume.ReadCommitted)
	return &window{start: starts[p], end: ends[p], failure: err}
}

// fill moves a window to an offset.
func (x *originals) fill(ctx context.Context, w *window, p model.Partition, offset model.Offset) error {
	if x.bytes > bufferBytes {
		for _, other := range x.windows {
			other.from, other.until, other.records = 0, 0, nil
		}
		x.bytes = 0
	}

	if offset-w.until < readAheadOffsets/10 && offset >= w.until && len(w.records) > 0 {
		w.factor = min(2*w.factor, maxReadAheadFactor)
	} else {
		w.factor = 1
	}
	w.records = nil
	size, left := 0, []browse.Range{{Partition: p.Index, Start: offset, End: min(offset+model.Offset(w.factor)*readAheadOffsets, w.end)}}
	source := browse.Source{Cluster: x.m, Topic: p.Topic, Isolation: consume.ReadCommitted, Timeout: x.timeout(), BufferBytes: 2 * readAheadBytes}
	err := source.Scan(ctx, left, browse.SkipDeleted, func(r *cluster.Record) error {
		if size > w.factor*readAheadBytes {
			return errEnough
		}
		w.records = append(w.records, new(browse.Clone(*r)))
		size += memoryOf(r)
		return nil
	})
	w.from, w.until, x.bytes = offset, left[0].Start, x.bytes+size
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// memoryOf returns about how many bytes a clone of a record takes.
func memoryOf(r *cluster.Record) int {
	const overhead = 160
	size := overhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += overhead/4 + len(h.Key) + len(h.Value)
	}
	return size
}
