package rfc46

import "time"

// A directory whose volume was rolled back looks like one whose machine was rebooted. So after either, a durable producer
// withholds its new records until the stores have confirmed that their sequence numbers are unused. Otherwise it continues
// in a new partition.

// confirmation is the state of that check.
type confirmation struct {
	from     uint64    // The first withheld record.
	stores   []string  // The stores that have no record from there on.
	storeEnd uint64    // The highest end among them.
	heardAt  time.Time // When the last of them first responded, or else when some store connected.
}

// objectionTime is how long further nodes may take to respond once enough stores have.
const objectionTime = 200 * time.Millisecond

// published returns one past the last record that other nodes may see.
func (p *Producer) published() uint64 {
	if c := p.unconfirmed; c != nil {
		return c.from
	}
	return p.Next()
}

// IsUnconfirmed reports whether new records are withheld. Drain still returns their RECORD messages, which the driver
// must store but not publish.
func (p *Producer) IsUnconfirmed() bool { return p.unconfirmed != nil }

// Members returns the stores that the producer knows.
func (p *Producer) Members() Members { return p.members }

// noteEnd handles a response to a GET-END.
func (p *Producer) noteEnd(m *Message) {
	switch c := p.unconfirmed; {
	case c == nil:
	case m.First > c.from:
		p.abandoned = ErrRolledBack
	case m.Detail.Store != "":
		if stores := addStore(c.stores, m.Detail.Store); len(stores) > len(c.stores) {
			c.stores, c.heardAt = stores, p.now
		}
		c.storeEnd = max(c.storeEnd, m.First)
	}
}

// confirm ends the check if it can. Fewer than MinAcks stores cannot have acknowledged a record, so these need not respond.
func (p *Producer) confirm() {
	c := p.unconfirmed
	isComplete, waited := len(p.members.Absent(c.stores)) < p.opts.MinAcks, p.now.Sub(c.heardAt)
	switch {
	case p.abandoned != nil:
	case len(p.members) == 0 && p.First() > 0, // Its stores are of a kind that does not respond.
		isComplete && len(c.stores) > 0 && c.storeEnd >= p.First() && waited >= objectionTime:
		p.unconfirmed, p.headAt = nil, p.now
	case !c.heardAt.IsZero() && waited >= p.opts.ConfirmTimeout && p.First() == c.from && p.Next() > c.from:
		p.abandoned = ErrUnconfirmed // The earlier records are acknowledged, so none is published twice.
	}
}

// confirmAt returns when confirm is due before the next HEAD, or zero.
func (p *Producer) confirmAt() time.Time {
	if c := p.unconfirmed; c != nil && p.now.Sub(c.heardAt) < objectionTime {
		return c.heardAt.Add(objectionTime)
	}
	return time.Time{}
}
