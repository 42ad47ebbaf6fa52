package sharepartition

import (
	"math"
	"sort"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/model"
)

// Request says who acquires records, and how many.
type Request struct {
	Member string
	// MaxRecords is exceeded to complete a batch, unless Strict is set (KIP-1206).
	MaxRecords int64
	Strict     bool
	// BatchSize is the size of the ranges in which new records are acquired, and later redelivered.
	BatchSize int64
	// HasRecords is set if the response has records of other partitions, which rules out a last attempt.
	HasRecords bool
}

// LogBatch describes a record batch of the log.
type LogBatch struct {
	First, Last model.Offset
	// Aborted is set for a batch of an aborted transaction, if the group reads only committed records.
	Aborted bool
}

// Acquired is a range of offsets that a member has acquired.
type Acquired struct {
	First, Last model.Offset
	Count       int16 // The delivery count, including this delivery.
}

// maxOvershoot limits how far a record batch may extend the in-flight records beyond the lock limit. Even if each
// record then has a state of its own, the whole state fits in one record of the share coordinator.
const maxOvershoot = 20_000

// lockLimit returns the offset from which no new records are handed out.
func (p *Partition) lockLimit() model.Offset {
	return p.start + min(model.Offset(p.settings.MaxLocks), math.MaxInt64-maxOvershoot-p.start)
}

// isAcquirable reports whether a member may acquire a span's first record. Redeliveries are exempt from the lock limit.
func (p *Partition) isAcquirable(s *span) bool {
	return s.isReady() && (s.count > 0 || s.first < p.lockLimit())
}

// Next returns the offset at which the next acquisition begins, if there are records there. ok is false if nothing
// can be acquired until an acknowledgement, an expired lock or a write changes that.
func (p *Partition) Next() (from model.Offset, ok bool) {
	if !p.HasBegun() {
		return p.start, false
	}
	for i := range p.spans {
		if s := &p.spans[i]; p.isAcquirable(s) {
			return s.first, true
		}
	}
	return p.end(), p.end() < p.lockLimit()
}

// Until returns the offset up to which the log has to be read for a request, from [Partition.Next] on.
func (p *Partition) Until(q Request) model.Offset {
	until, left := p.start, q.MaxRecords
	for i := range p.spans {
		s := &p.spans[i]
		switch {
		case !p.isAcquirable(s):
		case s.count > 0 && !q.Strict:
			if until = s.last + 1; p.isThrottled(s) || s.len() >= left {
				return max(until, s.origin+model.Offset(s.size))
			}
			left -= s.len()
		case s.len() >= left:
			return s.first + model.Offset(left)
		default:
			until, left = s.last+1, left-s.len()
		}
	}
	if room := p.lockLimit() - p.end(); room > 0 {
		return p.end() + min(room, model.Offset(left))
	}
	return until
}

// Acquire locks available records for a member, and appends their ranges to out in offset order. batches must be all
// batches of the log from the one that holds the offset from, up to any point. Offsets that they skip were removed by
// compaction; these and aborted records are archived, because no member would ever acknowledge them.
func (p *Partition) Acquire(out []Acquired, now time.Time, q Request, from model.Offset, batches []LogBatch) []Acquired {
	if len(batches) == 0 || !p.HasBegun() {
		return out
	}
	a := acquisition{Partition: p, Request: q, batches: batches, expires: now.Add(p.settings.LockDuration), out: out}
	a.readEnd = batches[len(batches)-1].Last + 1
	p.extendTo(a.readEnd)
	p.archiveUndeliverable(from, batches)
	for at := from; a.taken < q.MaxRecords && at < a.readEnd; {
		i := p.find(at)
		for i < len(p.spans) && !p.isAcquirable(&p.spans[i]) {
			i++
		}
		if i == len(p.spans) || p.spans[i].first >= a.readEnd {
			break
		}
		if at = max(at, p.spans[i].first); p.spans[i].count == 0 {
			at = a.deliver(at, p.spans[i].last)
		} else {
			at = a.redeliver(p.split(at))
		}
	}
	for n := len(p.spans) - 1; n >= 0 && p.spans[n].is(share.Available) && p.spans[n].count == 0; n-- {
		p.spans = p.spans[:n]
	}
	p.counts.Acquired += a.taken
	return a.out
}

// archiveUndeliverable archives the available offsets from an offset on that are aborted or have no batch.
func (p *Partition) archiveUndeliverable(from model.Offset, batches []LogBatch) {
	for _, b := range batches {
		if !b.Aborted {
			p.archive(from, b.First-1)
			from = max(from, b.Last+1)
		}
	}
	p.archive(from, batches[len(batches)-1].Last)
}

func (p *Partition) archive(first, last model.Offset) {
	if last < max(first, p.start) {
		return
	}
	spans := p.isolate(first, last)
	if len(spans) == 1 && spans[0].first == p.start && spans[0].is(share.Available) {
		p.SkipTo(last + 1) // The records after a long run need not wait for a write.
		return
	}
	for i := range spans {
		if spans[i].is(share.Available) {
			p.stage(&spans[i], share.Archived, false)
		}
	}
}

// acquisition is one call of Acquire. Its methods return the offset at which to continue, or readEnd to stop.
type acquisition struct {
	*Partition
	Request
	batches []LogBatch
	readEnd model.Offset
	expires time.Time
	taken   int64
	out     []Acquired
}

// deliver acquires records of a range that were never delivered.
func (a *acquisition) deliver(first, last model.Offset) model.Offset {
	limit := a.lockLimit()
	if first >= limit {
		return last + 1
	}
	wanted := first + min(model.Offset(a.MaxRecords-a.taken), limit-first) - 1
	if i := a.batchOf(wanted); !a.Strict && i < len(a.batches) {
		wanted = min(a.batches[i].Last, limit+maxOvershoot-1)
	}
	last = min(last, wanted, a.readEnd-1)
	for _, b := range a.batches[a.batchOf(first)+1:] {
		if a.Strict || b.First > last {
			break
		}
		if int64(b.First-first) >= a.BatchSize {
			a.lockNew(first, b.First-1)
			first = b.First
		}
	}
	a.lockNew(first, last)
	return last + 1
}

// batchOf returns the index of the first batch that ends at or after an offset.
func (a *acquisition) batchOf(o model.Offset) int {
	return sort.Search(len(a.batches), func(i int) bool { return a.batches[i].Last >= o })
}

func (a *acquisition) lockNew(first, last model.Offset) {
	s := &a.isolate(first, last)[0]
	s.origin, s.size = first, s.len()
	a.lock(s, false)
}

// lock acquires a span. With join, it extends the last acquired range if possible.
func (a *acquisition) lock(s *span, join bool) {
	s.state, s.member, s.expires = share.Acquired, a.Member, a.expires
	s.count = min(s.count, math.MaxInt16-1) + 1
	a.taken += s.len()
	if n := len(a.out) - 1; join && a.out[n].Last+1 == s.first && a.out[n].Count == s.count {
		a.out[n].Last = s.last
		return
	}
	a.out = append(a.out, Acquired{s.first, s.last, s.count})
}

// throttleCount is the delivery count from which records are redelivered in smaller and smaller groups. Otherwise a
// record that crashes its consumer would take all records of its range to the delivery limit.
func (p *Partition) throttleCount() int16 { return max(2, (p.settings.DeliveryLimit+1)/2) }

func (p *Partition) isThrottled(s *span) bool { return s.count >= p.throttleCount() }

// IsLastAttempt reports whether the delivery with a count is a record's last, in which it is alone. As in Kafka, a delivery limit
// of 2 is exempt, because every redelivery would be a single record.
func (p *Partition) IsLastAttempt(count int16) bool {
	return p.settings.DeliveryLimit > 2 && count >= p.settings.DeliveryLimit
}

// redeliver acquires the available records that were first delivered together with the span at index i. As in
// Kafka, throttled records are not mixed with records of other ranges, their number halves with each attempt, and
// the last attempt delivers a record alone.
func (a *acquisition) redeliver(i int) model.Offset {
	origin, before := a.spans[i].origin, a.taken
	belongs := func(i int) bool {
		return i < len(a.spans) && a.spans[i].origin == origin && a.spans[i].first < a.readEnd
	}
	throttled := false
	for j := i; belongs(j); j++ {
		throttled = throttled || a.spans[j].isReady() && a.isThrottled(&a.spans[j])
	}
	if throttled && before > 0 {
		return a.readEnd
	}
	most, halved := int64(math.MaxInt64), false
	if a.Strict {
		most = a.MaxRecords - before
	}
	for ; belongs(i); i++ {
		s, taken := &a.spans[i], a.taken-before
		if !s.isReady() {
			continue
		}
		if a.IsLastAttempt(min(s.count, math.MaxInt16-1) + 1) {
			if a.HasRecords {
				return a.readEnd
			}
			most = 1
		} else if a.isThrottled(s) && !halved {
			most, halved = min(most, max(1, s.size>>(s.count-a.throttleCount()+1))), true
		}
		if taken >= most {
			return a.readEnd
		}
		last := min(s.first+model.Offset(min(s.len(), most-taken))-1, a.readEnd-1)
		a.lock(&a.isolate(s.first, last)[0], taken > 0)
	}
	if throttled {
		return a.readEnd
	}
	return a.spans[i-1].last + 1
}
