package rfc46

import (
	"slices"
	"time"
)

// A directory whose volume was rolled back looks like one whose machine was rebooted. So after either, a durable producer
// withholds its new records until the stores have confirmed that their sequence numbers are unused. Otherwise it continues
// in a new partition. That prevents nearly all branches, which cost duplicates, and which C nodes do not notice.
//
// Some store must also have all earlier records. Only the last epoch can then be known to consumers alone, so a store that lags
// puts none in [doubt].

// Confirmation is the part of that check that a producer saves.
type Confirmation struct {
	// Withheld is the first record to withhold, or 0 if the partition's end is confirmed.
	Withheld uint64 `json:"withheld,omitempty"`
	// Waited is how long the producer has withheld records that enough stores could have taken.
	Waited time.Duration `json:"waited,omitempty"`
	// Excused are the stores that have been down since before the partition began. They need not confirm it, so that an outage
	// costs one new partition, however often the producer starts.
	Excused []string `json:"excused,omitempty"`
}

// confirmation is the state of the check.
type confirmation struct {
	Confirmation
	stores    []string  // The stores that have no record from Withheld on.
	storeEnd  uint64    // The highest end among them.
	heardAt   time.Time // When the last of them first responded.
	oldStores int       // Connections from stores of a kind that does not respond.
	checkedAt time.Time
	released  Mark // The released records of earlier boots, with their latest possible time so far. Zero once they are dated.
}

// objectionTime is how long further nodes may take to respond once enough stores have.
const objectionTime = 200 * time.Millisecond

// published returns one past the last record that other nodes may see.
func (p *Producer) published() uint64 {
	if p.isWithholding() {
		return p.check.Withheld
	}
	return p.Next()
}

func (p *Producer) isWithholding() bool { return p.check.Withheld > 0 }

// Confirmation returns the state to save. Drain still returns the RECORD messages of withheld records, which the driver must
// store but not publish.
func (p *Producer) Confirmation() Confirmation { return p.check.Confirmation }

// Members returns the stores that the producer knows.
func (p *Producer) Members() Members { return p.members }

// Awaited returns the stores that have yet to confirm the partition's end.
func (p *Producer) Awaited() Members {
	return p.members.Absent(slices.Concat(p.check.stores, p.check.Excused))
}

// noteSender takes note of the stores that a message names.
func (p *Producer) noteSender(d *Detail) {
	p.members = p.members.Merge(d.Members...)
	if at := slices.Index(p.check.Excused, d.Store); at >= 0 {
		p.check.Excused = slices.Concat(p.check.Excused[:at], p.check.Excused[at+1:])
	}
}

// noteSubscription counts the stores that subscribe to all FETCH messages, but to no SEEK.
func (c *confirmation) noteSubscription(prefix []byte) {
	switch string(prefix) {
	case string(Fetch):
		c.oldStores++
	case string(Seek):
		c.oldStores--
	}
}

// noteEnd handles a response to a GET-END.
func (p *Producer) noteEnd(m *Message) {
	switch c := &p.check; {
	case !p.isWithholding():
	case m.First > c.Withheld:
		p.abandoned = ErrRolledBack
	case m.Detail.Store != "":
		if stores := addStore(c.stores, m.Detail.Store); len(stores) > len(c.stores) {
			c.stores, c.heardAt = stores, p.now
		}
		c.storeEnd = max(c.storeEnd, m.First)
		p.noteStoredAge(m.First, m.Age)
	}
}

// confirm ends the check if it can. Fewer than MinAcks stores cannot have acknowledged a record, so these need not respond.
func (p *Producer) confirm() {
	c := &p.check
	canStore := max(len(c.stores), len(c.stores)+c.oldStores, len(p.acks)) >= p.opts.MinAcks
	if canStore {
		c.Waited += min(p.now.Sub(c.checkedAt), p.now.Sub(c.heardAt))
	}
	switch c.checkedAt = p.now; {
	case p.abandoned != nil || !p.confirmAt().IsZero():
	case len(p.members.Absent(c.Excused)) == 0 && p.First() > 0, // Its stores are of a kind that does not respond.
		len(p.Awaited()) < p.opts.MinAcks && len(c.stores) > 0 && c.storeEnd >= c.Withheld:
		c.Withheld, c.Waited, p.headAt = 0, 0, p.now
	case canStore && c.Waited >= p.opts.ConfirmTimeout && p.First() == c.Withheld && p.Next() > c.Withheld:
		p.abandoned = ErrUnconfirmed // The earlier records are acknowledged, so none is published twice.
		for _, m := range p.Awaited() {
			c.Excused = addStore(slices.Clip(c.Excused), m.ID)
		}
	}
}

// confirmAt returns when the time for objections ends, or zero if it has ended.
func (p *Producer) confirmAt() time.Time {
	if p.isWithholding() && p.now.Sub(p.check.heardAt) < objectionTime {
		return p.check.heardAt.Add(objectionTime)
	}
	return time.Time{}
}
