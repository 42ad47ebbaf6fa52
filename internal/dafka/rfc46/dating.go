package rfc46

import "time"

// A producer's wall clock may have been set forward since an earlier incarnation published, as on a device without a battery.
// Consumers would then pass new records as old, and stores would take them for expired. So within one boot, the uptime dates those
// records. After a reboot they count as new until the stores, which must confirm the partition's end anyway, have told their age.

// dateResumed dates the records of earlier incarnations as far as that is possible without the stores.
func (p *Producer) dateResumed(now time.Time, s *ProducerState) {
	byWallClock := earlier(now, s.Time)
	p.dated = p.Next()
	p.timeline.Add(p.dated, now)
	switch {
	case s.Dated.Sequence > 0:
		p.timeline.backdate(s.Dated)
	case p.opts.MinAcks == NoAcks || len(p.members) == 0 && p.First() > 0: // No store will tell.
		p.timeline.backdate(Mark{p.Next(), byWallClock})
	default:
		p.check.released = Mark{p.First(), byWallClock}
	}
}

// noteStoredAge handles a store's end and the age of its last record, which is 0 if it has none.
func (p *Producer) noteStoredAge(end uint64, age Age) {
	released := &p.check.released
	if stored := p.now.Add(-age.duration()); age != 0 && stored.After(released.Time) {
		released.Time = stored
	}
	awaited := len(p.Awaited())
	if released.Sequence > 0 && (awaited == 0 || awaited < p.opts.MinAcks && end >= released.Sequence) {
		p.timeline.backdate(*released)
		*released = Mark{}
	}
}

// seek responds to a SEEK, unless only the stores know where the old records end.
func (p *Producer) seek(m *Message) {
	found := p.timeline.Before(p.now.Add(-m.Age.duration()))
	if found.Sequence = min(found.Sequence, p.published()); found.Sequence >= p.check.released.Sequence {
		p.sends = append(p.sends, position(p.now, new(cloneSeek(m)), found, p.epochAt(found.Sequence-1), ""))
	}
}
