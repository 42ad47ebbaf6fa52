package consume

import (
	"fmt"
	"io"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// partition is one that the consumer reads. Places are offsets of records that come next.
type partition struct {
	model.Partition
	id model.TopicID // Zero with brokers that give none.

	// What the program has.
	position model.Offset // NoOffset while it is looked for.
	epoch    model.Epoch  // Of the record before it, or NoEpoch.
	done     model.Offset // What comes before it was finished.
	doneAt   model.Epoch
	kept     model.Offset // Is committed, as far as we know.
	given    bool         // Its position moved since the last Poll.
	floor    model.Offset // Where it began: what comes before was not given by this consumer.

	// How the position is looked for.
	goal   Start
	asked  bool         // No offset was committed.
	end0   model.Offset // Where the log ended before a time was asked for, or NoOffset.
	missed model.Offset // What was out of range, or NoOffset.
	check  bool         // Whether the log still has what was read is to be seen.
	beyond bool         // The offset is out of range.
	held   bool         // Only Seek helps.

	// What is fetched.
	next      model.Offset // Where to fetch: position, and what waits for the program.
	nextEpoch model.Epoch
	life      int          // Counts what makes waiting records useless.
	stop      model.Offset // Records from there on are not wanted; NoOffset if all are.
	overtaken bool         // The log does not have next: it is asked for again when the program is there.
	paused    bool
	unknown   bool // OnAssigned has not returned.
	frozen    bool // The group takes it away.
	revoked   bool // The program has heard that it goes.

	// Where it is.
	source      *source
	slot        int // In the source's list.
	leaderEpoch model.Epoch
	near        model.NodeID // The copy that its leader recommends, or NoNode.
	nearUntil   time.Time
	told        told // What the source knows.

	// What its leader said.
	high, stable model.Offset

	// Trouble.
	last     error
	failures int       // Consecutive ones, for the backoff.
	since    time.Time // None of it was there before.
	retryAt  time.Time
}

// told is what a fetch says of a partition.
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

// seek has the next record be that one. The epoch is that of the record before it.
func (p *partition) seek(to model.Offset, epoch model.Epoch) {
	p.position, p.epoch = to, epoch
	p.done, p.doneAt, p.floor = to, epoch, to
	p.held, p.beyond, p.check = false, false, false
	p.rewind()
}

// aim has the position be looked for.
func (p *partition) aim(goal Start) {
	p.seek(model.NoOffset, model.NoEpoch)
	p.goal, p.asked, p.end0 = goal, true, model.NoOffset
}

// seeksEnd reports that the end is to be known first: nothing may be as late as the time that is
// looked for, and what comes meanwhile is.
func (p *partition) seeksEnd() bool { return p.goal > 0 && p.end0 == model.NoOffset }

// commit is told how far the group knows to be. What is committed is finished, unless the program
// went back meanwhile.
func (p *partition) commit(to Committed) {
	p.kept = to.Offset
	if to.Offset > p.done && to.Offset <= p.position {
		p.done, p.doneAt = to.Offset, to.Epoch
	}
}

// rewind forgets what was fetched and not given.
func (p *partition) rewind() {
	p.next, p.nextEpoch, p.overtaken = p.position, p.epoch, false
	p.life++
}

// ended reports that the program has all that it wants.
func (p *partition) ended() bool { return p.stop != model.NoOffset && p.position >= p.stop }

func (p *partition) fetchable() bool {
	return !p.ended() && p.position != model.NoOffset && !p.paused && !p.frozen && !p.unknown && !p.check && !p.held && p.source != nil &&
		(!p.overtaken || p.next == p.position)
}

// end is where there is nothing more to read, now.
func (p *partition) end(i Isolation) model.Offset {
	if i == ReadCommitted && p.stable != model.NoOffset {
		return p.stable
	}
	return p.high
}

// chunk is what one answer has of a partition, from where the program is on.
type chunk struct {
	*partition
	life   int
	source *source
	in     *buffer // Nil if its memory is the program's.
	size   int
	count  int    // Records at most.
	rest   []byte // Batches that were not begun.
	aborts aborts
	epoch  model.Epoch
	reader record.Reader
	end    model.Offset // Of the batch that is read, 0 if there is none.
}

// read appends records until there are enough, and reports whether there is nothing left. The
// partition's position moves along, also over what is not shown.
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

// begin opens the next batch that has something to show. Control records and those of aborted
// transactions are stepped over.
func (k *chunk) begin() (empty bool, err error) {
	for {
		b, rest, err := record.Next(k.rest)
		if err != nil { // They were whole when they came, but for the last.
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
