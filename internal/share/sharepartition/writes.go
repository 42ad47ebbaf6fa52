package sharepartition

import (
	"math"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/model"
)

// WriteID numbers the writes to the share coordinator, from 1 on.
type WriteID uint64

// stage puts a transition into the next write.
func (p *Partition) stage(s *span, next share.DeliveryState, byMember bool) {
	s.write, s.next, s.byMember = p.nextWrite, next, byMember
	p.dirty = true
}

// TakeWrite returns the next change to store, without epochs. ok is false if there is none, or if the previous one has
// not been reported to [Partition.Written].
func (p *Partition) TakeWrite() (id WriteID, change share.State, ok bool) {
	if !p.dirty || p.inFlight {
		return 0, change, false
	}
	id, complete := p.nextWrite, int64(0)
	p.nextWrite, p.dirty, p.inFlight = id+1, false, true
	for i := range p.spans {
		s := &p.spans[i]
		if s.state.IsComplete() || s.write == id && s.next.IsComplete() {
			complete += s.len()
		}
		if s.write == id {
			change.Batches = append(change.Batches, share.Batch{First: s.first, Last: s.last, State: s.next, Count: s.count})
		}
	}
	change.Start, change.Complete = p.start, int32(min(complete, math.MaxInt32))
	return id, change, true
}

// Written reports the outcome of the write in flight. A write that failed may still have been stored.
func (p *Partition) Written(succeeded bool) {
	id := p.nextWrite - 1
	p.inFlight = false
	for i := range p.spans {
		switch s := &p.spans[i]; {
		case s.write != id:
		case succeeded:
			p.commit(s)
		case s.byMember:
			s.write = 0
		default:
			p.stage(s, s.next, false)
		}
	}
	switch {
	case p.startWrite != id:
	case succeeded:
		p.startWrite, p.beginning = 0, false
	default:
		p.startWrite, p.dirty = p.nextWrite, true
	}
	p.advance()
}

func (p *Partition) commit(s *span) {
	if s.state == share.Archiving {
		p.archiving -= s.len()
	}
	if s.next == share.Archiving {
		p.archiving += s.len()
	}
	s.state, s.write, s.member, s.expires = s.next, 0, "", time.Time{}
}

// DeadLetter is a range of records that have to be written to the dead-letter topic.
type DeadLetter struct {
	First, Last model.Offset
	Count       int16 // The delivery count.
	// Rejected is set if a member rejected the records. Otherwise they reached the delivery limit.
	Rejected bool
}

// DeadLetters returns the first records in state Archiving, at most limit of them. It returns the same records until
// they are passed to [Partition.Archive].
func (p *Partition) DeadLetters(limit int64) (letters []DeadLetter) {
	for i := 0; p.archiving > 0 && limit > 0 && i < len(p.spans); i++ {
		if s := &p.spans[i]; s.is(share.Archiving) {
			n := min(s.len(), limit)
			letters, limit = append(letters, DeadLetter{s.first, s.first + model.Offset(n) - 1, s.count, s.rejected}), limit-n
		}
	}
	return letters
}

// Archive archives the records in state Archiving below an offset, among those that DeadLetters returned.
func (p *Partition) Archive(letters []DeadLetter, below model.Offset) {
	for _, l := range letters {
		if l.Last = min(l.Last, below-1); l.Last < max(l.First, p.start) {
			continue
		}
		spans := p.isolate(l.First, l.Last)
		for i := range spans {
			if spans[i].is(share.Archiving) {
				p.stage(&spans[i], share.Archived, false)
			}
		}
	}
}
