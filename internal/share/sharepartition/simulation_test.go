package sharepartition

import (
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

// simulation runs members against a share partition whose writes fail and whose leader changes.
type simulation struct {
	*fixture
	rng    *rand.Rand
	stored share.State  // What the coordinator has.
	flight *share.State // The write in flight.
	id     WriteID

	held      map[string][]model.Offset
	holder    map[model.Offset]string // Who acquired each record last, until it is acknowledged or the lock ends.
	expires   map[model.Offset]time.Time
	awaiting  map[WriteID][]model.Offset // The accepted or rejected records of each write.
	finished  map[model.Offset]bool      // The member was told that its Accept or Reject succeeded.
	mayBeDone map[model.Offset]bool      // Accepted or rejected, delivered as often as allowed, or deleted.
}

func TestSimulation(t *testing.T) {
	for seed := range seeds.Each(t, 1000) {
		s := &simulation{
			fixture: newFixture(t), rng: rand.New(rand.NewPCG(seed, 1)), expires: map[model.Offset]time.Time{},
			finished: map[model.Offset]bool{}, mayBeDone: map[model.Offset]bool{},
		}
		s.settings.MaxLocks, s.settings.DeliveryLimit = 5+s.rng.IntN(60), int16(2+s.rng.IntN(6))
		if s.rng.IntN(2) == 0 {
			s.settings.DeadLetters.Topic = "dlq.x"
		}
		for next := model.Offset(0); next < 300; {
			next += model.Offset(s.rng.IntN(8) / 7 * s.rng.IntN(40))
			b := LogBatch{First: next, Last: next + model.Offset(s.rng.IntN(12)), Aborted: s.rng.IntN(8) == 0}
			s.log, next = append(s.log, b), b.Last+1
		}
		s.failOver()
		for range 600 {
			s.step()
		}
		s.drain()
	}
}

func (s *simulation) failOver() {
	if s.flight != nil && s.rng.IntN(2) == 0 {
		s.store()
	}
	s.Partition, s.flight = New(&s.settings, s.stored), nil
	s.held, s.holder, s.awaiting = map[string][]model.Offset{}, map[model.Offset]string{}, map[WriteID][]model.Offset{}
}

func (s *simulation) step() {
	member, before := string(rune('a'+s.rng.IntN(3))), s.Start()
	switch n := s.rng.IntN(100); {
	case n < 30:
		s.fetch(Request{Member: member, MaxRecords: 1 + s.rng.Int64N(20), BatchSize: s.rng.Int64N(10), Strict: s.rng.IntN(2) == 0})
	case n < 55:
		s.acknowledge(member, func() int8 { return [...]int8{Accept, Accept, Release, Release, Reject, Renew}[s.rng.IntN(6)] })
	case n < 88:
		s.progress(s.rng.IntN(5) > 0)
	case n < 95:
		s.now = s.now.Add(time.Duration(s.rng.IntN(20)) * time.Second)
		s.Expire(s.now)
	case n < 97:
		s.ReleaseAll(s.now, member)
		maps.DeleteFunc(s.holder, func(_ model.Offset, holder string) bool { return holder == member })
	case n < 98:
		to := s.Start() + model.Offset(s.rng.IntN(10))
		for o := range to {
			s.mayBeDone[o] = true
		}
		s.SkipTo(to)
	default:
		s.failOver()
		return
	}
	if s.Start() < before {
		s.t.Fatalf("the start offset went from %d to %d", before, s.Start())
	}
}

func (s *simulation) isDeliverable(o model.Offset) bool {
	for _, b := range s.log {
		if b.First <= o && o <= b.Last {
			return !b.Aborted
		}
	}
	return false
}

func (s *simulation) fetch(q Request) {
	n := int64(0)
	for _, a := range s.acquire(q) {
		for o := a.First; o <= a.Last; o++ {
			switch n++; {
			case s.finished[o] || !s.isDeliverable(o):
				s.t.Fatalf("delivered offset %d; finished: %v", o, s.finished[o])
			case s.holder[o] != "" && s.now.Before(s.expires[o]):
				s.t.Fatalf("%s acquired offset %d, which %s holds", q.Member, o, s.holder[o])
			case a.Count > s.settings.DeliveryLimit || q.Strict && n > q.MaxRecords:
				s.t.Fatalf("acquired %v for %+v", a, q)
			}
			s.holder[o], s.expires[o], s.held[q.Member] = q.Member, s.now.Add(s.settings.LockDuration), append(s.held[q.Member], o)
			s.mayBeDone[o] = s.mayBeDone[o] || a.Count == s.settings.DeliveryLimit
		}
	}
}

// acknowledge acknowledges the first consecutive records that a member was given. Their locks may have ended.
func (s *simulation) acknowledge(member string, kind func() int8) {
	held := s.held[member]
	if len(held) == 0 {
		return
	}
	a := Ack{First: held[0], Last: held[0], Types: []int8{kind()}}
	for len(a.Types) < len(held) && held[len(a.Types)] == a.Last+1 && s.rng.IntN(10) > 0 {
		a.Last, a.Types = a.Last+1, append(a.Types, kind())
	}
	s.held[member] = held[len(a.Types):]
	id, err := s.Acknowledge(s.now, member, []Ack{a})
	for i, kind := range a.Types {
		switch o := a.First + model.Offset(i); {
		case err != nil:
		case kind == Renew:
			s.held[member] = append(s.held[member], o)
		case kind == Release:
			s.holder[o] = ""
		case id == 0:
			s.finished[o] = true
		default:
			s.holder[o], s.mayBeDone[o], s.awaiting[id] = "", true, append(s.awaiting[id], o)
		}
	}
}

// progress starts a write or ends the one in flight. A write that fails may have been stored.
func (s *simulation) progress(succeeds bool) {
	if letters := s.DeadLetters(5); succeeds && len(letters) > 0 {
		s.Archive(letters, letters[len(letters)-1].Last+1)
	}
	if s.flight == nil {
		if id, change, ok := s.TakeWrite(); ok {
			s.id, s.flight = id, &change
		}
		return
	}
	if succeeds || s.rng.IntN(2) == 0 {
		s.store()
	}
	for _, o := range s.awaiting[s.id] {
		s.finished[o] = s.finished[o] || succeeds
	}
	s.flight = nil
	s.Written(succeeds)
}

func (s *simulation) store() {
	s.stored.Start = max(s.stored.Start, s.flight.Start)
	s.stored.Batches = share.Normalize(append(s.stored.Batches, s.flight.Batches...), s.stored.Start)
}

// drain accepts everything that is left, and checks that no record was dropped.
func (s *simulation) drain() {
	end := s.log[len(s.log)-1].Last + 1
	for round := 0; s.Start() < end || !s.IsIdle(); round++ {
		if round > 2000 {
			s.t.Fatalf("stuck at offset %d: %+v", s.Start(), s.spans)
		}
		s.now, s.held = s.now.Add(time.Minute), map[string][]model.Offset{}
		s.Expire(s.now)
		s.fetch(upTo("a", 20))
		for len(s.held["a"]) > 0 {
			s.acknowledge("a", func() int8 { return Accept })
		}
		s.progress(true)
		s.progress(true)
	}
	for o := range end {
		if s.isDeliverable(o) && !s.mayBeDone[o] {
			s.t.Fatalf("offset %d was dropped", o)
		}
	}
}
