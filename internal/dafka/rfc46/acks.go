package rfc46

import (
	"slices"
	"time"
)

// An ACK names a sequence number, not a record. If a durable producer's directory was rolled back, the producer reuses
// sequence numbers, and a store would acknowledge the records that had them before. So an ACK counts past a restart of
// the producer only when its store has shown, in response to a SEEK, that it had no such records before that restart.
// That check needs no epochs, which begin only when the file system was mounted again, and which some stores do not know.

// storeAck is what a store has acknowledged.
type storeAck struct {
	store   string
	node    string // The address of the node that sent the last ACK.
	end     uint64 // One past the last acknowledged sequence number.
	checked uint64 // The restarts before this sequence number need no check.
	// stuckSince is when the store first showed that it will never take the first buffered record, or zero.
	stuckSince time.Time
}

// maxStores is the number of distinct stores tracked. Further stores' acknowledgements are ignored.
const maxStores = 256

func (p *Producer) ack(m *Message, from string) {
	if len(p.restarts) > 0 && m.Sequence >= p.published() || p.isContradicted(m) {
		p.abandoned = ErrRolledBack
		return
	}
	store, end := from, min(m.Sequence+1, p.published())
	if m.Detail != nil {
		store = m.Detail.Store
	}
	a := p.ackOf(store)
	if a == nil {
		if len(p.acks) == maxStores {
			return
		}
		a = &storeAck{store: store}
		p.acks = append(p.acks, a)
	}
	if m.Detail == nil { // Such a store does not respond to a SEEK.
		end, a.checked = max(a.end, end), MaxSequence+1
	} else if !p.checkPassed(a, m.Detail) {
		return
	} else if gap, ok := m.Detail.Gaps.From(p.First()); ok {
		end = min(end, gap.From)
	}
	a.node, a.end = from, end
	p.check.storeEnd = max(p.check.storeEnd, end)
	p.applyAck(a)
}

// isContradicted reports whether a store has another branch where the buffered records would go. If that branch ends earlier, the
// store gets a longer one from the stores that have acknowledged more.
func (p *Producer) isContradicted(ack *Message) bool {
	for t := range ack.tips() {
		if t.Last+1 >= p.First() && t.ID.Contradicts(p.epochAt(t.Last).ID) {
			return true
		}
	}
	return false
}

// checkPassed reports whether a store has had the buffered records that it will not fetch again. A bridge may have skipped them.
// That a store counts them as deleted proves nothing, because retention also passes gaps.
func (p *Producer) checkPassed(a *storeAck, d *Detail) bool {
	_, isInGap := d.Gaps.around(p.First())
	isDeleted, isSkipped := d.Start > max(p.First(), a.end), isInGap && d.AppendsOnly
	switch {
	case isDeleted && d.Deleted.Contradicts(p.epochAt(d.Start-1).ID):
		p.abandoned = ErrRolledBack
	case p.opts.MinAcks == NoAcks || !isDeleted && !isSkipped:
		a.stuckSince = time.Time{}
		return true
	case a.stuckSince.IsZero(): // Other stores may yet acknowledge them.
		a.stuckSince = p.now
	case p.now.Sub(a.stuckSince) >= p.opts.ConfirmTimeout:
		p.abandoned = ErrSkipped
	}
	return false
}

func (p *Producer) ackOf(store string) *storeAck {
	if at := slices.IndexFunc(p.acks, func(a *storeAck) bool { return a.store == store }); at >= 0 {
		return p.acks[at]
	}
	return nil
}

// uncheckedRestart returns the first restart that keeps a part of an acknowledgement from counting.
func (p *Producer) uncheckedRestart(a *storeAck) (Mark, bool) {
	for _, restart := range p.restarts {
		if a.checked <= restart.Sequence && restart.Sequence < a.end {
			return restart, true
		}
	}
	return Mark{}, false
}

// applyAck releases the records that enough stores have, and asks about the next unchecked restart. If that request is
// lost, the ACK for the next HEAD repeats it.
func (p *Producer) applyAck(changed *storeAck) {
	ends := make([]uint64, len(p.acks))
	for i, a := range p.acks {
		ends[i] = a.end
		if restart, ok := p.uncheckedRestart(a); ok {
			ends[i] = restart.Sequence
		}
	}
	slices.Sort(ends)
	if at := len(ends) - max(1, p.opts.MinAcks); at >= 0 && ends[at] > p.First() {
		p.unacked.drop(int(ends[at] - p.First()))
	}
	p.restarts = slices.DeleteFunc(p.restarts, func(m Mark) bool { return m.Sequence < p.First() })
	if restart, ok := p.uncheckedRestart(changed); ok {
		since := elapsed(restart.Time, p.now)
		p.sends = append(p.sends, Send{Message: Message{
			Kind: Seek, Topic: p.address, Address: p.address, Subject: p.topic, Sequence: restart.Sequence, Age: ageFrom(since + 2*clockError(since)),
		}})
	}
}

// clockError is by how much two machines may disagree about a duration.
func clockError(d time.Duration) time.Duration { return 500*time.Millisecond + d/2000 }

// checkRestart handles a store's response to the SEEK of applyAck.
func (p *Producer) checkRestart(m *Message) {
	a := p.ackOf(m.Detail.Store)
	if a == nil {
		return
	}
	restart, ok := p.uncheckedRestart(a)
	switch since := elapsed(restart.Time, p.now); {
	case !ok || m.First != restart.Sequence:
	case m.Sequence <= restart.Sequence:
		a.checked = restart.Sequence + 1
		p.applyAck(a)
	case m.Age.duration() > since+clockError(since): // Otherwise the request was delayed, and proves nothing.
		p.abandoned = ErrRolledBack
	}
}

// Abandoned returns the reason why the producer cannot continue its partition, or nil. It then accepts no acknowledgement.
// Its buffered records must be published under a new address.
func (p *Producer) Abandoned() error { return p.abandoned }

// StoreLeft discards the acknowledgements of a node that left, so that its store does not count twice if it returns under
// another address.
func (p *Producer) StoreLeft(node string) {
	p.acks = slices.DeleteFunc(p.acks, func(a *storeAck) bool { return a.node == node })
}
