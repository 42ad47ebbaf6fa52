package consume

import (
	"fmt"
	"io"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// partition is the state of one consumed partition. Each offset is that of the next record.
type partition struct {
	model.Partition
	id model.TopicID // Zero if the broker has no topic ids.

	// The application's progress.
	position model.Offset // NoOffset until it is looked up.
	epoch    model.Epoch  // The leader epoch of the record before position, or NoEpoch.
	done     model.Offset // Records before this offset are processed.
	doneAt   model.Epoch
	kept     model.Offset // The last known committed offset.
	given    bool         // The position has moved since the last Poll.
	floor    model.Offset // The starting offset. This consumer returned no record before it.

	// The state of the position lookup.
	goal   Start
	asked  bool         // The group has no committed offset.
	end0   model.Offset // The log end offset before a lookup by timestamp, or NoOffset.
	missed model.Offset // The offset that was out of range, or NoOffset.
	check  bool         // The log must be checked for truncation.
	beyond bool         // The offset is out of range.
	held   bool         // The partition waits for Seek.

	// The state of fetching.
	next         model.Offset // The fetch offset, which is ahead of position by the buffered records.
	nextEpoch    model.Epoch
	life         int          // Incremented when the buffered records become invalid.
	stop         model.Offset // The offset set by StopAt, or NoOffset.
	overtaken    bool         // The fetch offset is out of range. It is retried when the buffer is consumed.
	paused       bool
	unknown      bool // OnAssigned has not returned.
	frozen       bool // The partition is being revoked.
	revoked      bool // OnRevoked has been called.
	unsubscribed bool // The topic has left the subscription, but the group has not revoked the partition yet.

	// Routing.
	source      *source
	slot        int // The index in source.partitions.
	leaderEpoch model.Epoch
	near        model.NodeID // The preferred read replica, or NoNode.
	nearUntil   time.Time
	told        told // What the fetch session has recorded.

	// The offsets in the last fetch response.
	high, stable model.Offset

	// The current failure.
	last     error
	failures int       // Consecutive failures, for the backoff.
	since    time.Time // When the failures began.
	retryAt  time.Time
}

// told is the state of a partition in a fetch session.
type told struct {
	in          *source
	next        model.Offset
	nextEpoch   model.Epoch
	leaderEpoch model.Epoch
}

func newPartition(p model.Partition, id model.TopicID, goal Start) *partition {
	return &partition{
		Partition: p, id: id, goal: goal, missed: model.NoOffset, end0: model.NoOffset, position: model.NoOffset, epoch: model.NoEpoch, done: model.NoOffset, doneAt: model.NoEpoch, kept: model.NoOffset,
		next: model.NoOffset, nextEpoch: model.NoEpoch, leaderEpoch: model.NoEpoch, near: model.NoNode, high: model.NoOffset, stable: model.NoOffset, stop: model.NoOffset,
	}
}

// seek sets the position. The epoch is that of the record before it.
func (p *partition) seek(to model.Offset, epoch model.Epoch) {
	p.position, p.epoch = to, epoch
	p.done, p.doneAt, p.floor = to, epoch, to
	p.held, p.beyond, p.check = false, false, false
	p.rewind()
}

// aim discards the position so that it is looked up.
func (p *partition) aim(goal Start) {
	p.seek(model.NoOffset, model.NoEpoch)
	p.goal, p.asked, p.end0 = goal, true, model.NoOffset
}

// seeksEnd reports whether the log end offset must be fetched before a lookup by timestamp. If no record is that
// recent, the consumer must not skip records that arrive during the lookup.
func (p *partition) seeksEnd() bool { return p.goal > 0 && p.end0 == model.NoOffset }

// commit records a committed offset. Committed records count as processed, unless the application has since moved
// back.
func (p *partition) commit(to Committed) {
	p.kept = to.Offset
	if to.Offset > p.done && to.Offset <= p.position {
		p.done, p.doneAt = to.Offset, to.Epoch
	}
}

// rewind discards the buffered records.
func (p *partition) rewind() {
	p.next, p.nextEpoch, p.overtaken = p.position, p.epoch, false
	p.life++
}

// ended reports whether the offset set by StopAt is reached.
func (p *partition) ended() bool { return p.stop != model.NoOffset && p.position >= p.stop }

func (p *partition) fetchable() bool {
	return !p.ended() && p.position != model.NoOffset && !p.paused && !p.unsubscribed && !p.frozen && !p.unknown && !p.check && !p.held && p.source != nil &&
		(!p.overtaken || p.next == p.position)
}

// end returns the end of the readable records at an isolation level.
func (p *partition) end(i Isolation) model.Offset {
	if i == ReadCommitted && p.stable != model.NoOffset {
		return p.stable
	}
	return p.high
}

// chunk is the unread part of one partition in a fetch response.
type chunk struct {
	*partition
	life   int
	source *source
	in     *buffer // Nil if the application owns the memory.
	size   int
	count  int    // An upper bound on the number of records.
	rest   []byte // The unopened batches.
	aborts aborts
	epoch  model.Epoch
	reader record.Reader
	end    model.Offset // The end offset of the open batch, or 0.
}

// read appends records until out has most, and reports whether the chunk is empty. The position also advances over
// skipped records.
func (k *chunk) read(out []cluster.Record, most int) (_ []cluster.Record, empty bool, err error) {
	p := k.partition
	for {
		if k.end == 0 {
			if empty, err = k.begin(); empty || err != nil {
				return out, empty, err
			}
		}
		for {
			if len(out) >= most {
				return out, false, nil
			}
			r, err := k.reader.Next()
			if err == io.EOF {
				break
			}
			if err != nil {
				return out, false, fmt.Errorf("consume: %s: batch before %d: %w", p, k.end, err)
			}
			if r.Offset < p.position {
				continue
			}
			if p.stop != model.NoOffset && r.Offset >= p.stop {
				p.position = p.stop
				return out, true, nil
			}
			out = append(out, cluster.Record{
				Topic: p.Topic, Partition: p.Index, Offset: r.Offset, Epoch: k.epoch, Timestamp: timeOf(r.Timestamp), Key: r.Key, Value: r.Value, Headers: r.Headers,
			})
			p.position, p.epoch = r.Offset+1, k.epoch
		}
		p.position, p.epoch, k.end = max(p.position, k.end), k.epoch, 0
	}
}

// begin opens the next visible batch. It skips control batches and aborted transactions.
func (k *chunk) begin() (empty bool, err error) {
	for {
		b, rest, err := record.Next(k.rest)
		if err != nil { // Only the last batch can be incomplete, because receive checked the others.
			return true, nil
		}
		k.rest = rest
		p := k.partition
		if b.CRC() != b.ComputeCRC() {
			return false, fmt.Errorf("consume: %s: batch at %d: %w: checksum", p, b.BaseOffset(), record.ErrCorrupt)
		}
		hidden, err := k.aborts.hides(b)
		if err != nil {
			return false, fmt.Errorf("consume: %s: batch at %d: %w", p, b.BaseOffset(), err)
		}
		k.epoch = b.LeaderEpoch()
		if hidden || b.IsControl() || b.End() <= p.position {
			p.position, p.epoch = max(p.position, b.End()), k.epoch
			continue
		}
		if k.reader, err = b.Reader(0); err != nil {
			return false, fmt.Errorf("consume: %s: batch at %d: %w", p, b.BaseOffset(), err)
		}
		k.end = b.End()
		return false, nil
	}
}

func timeOf(millis int64) time.Time {
	if millis == record.NoTimestamp {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}
