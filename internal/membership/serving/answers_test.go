package serving

import (
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// situation is a node that leads three replicas. The model shows that its answers are safe, and these cases that it denies
// no more than it must.
type situation struct {
	State
	Question
	peers world
}

type change func(*situation)

func newSituation(changes ...change) *situation {
	all := []model.NodeID{0, 1, 2}
	s := &situation{Question: Question{Partition: &metadata.Partition{Replicas: all, ISR: all}, MinISR: 2}}
	s.Applied, s.SessionTimeout, s.peers.reachedAt = s.Partition, sessionTimeout, start
	s.StartLeases(start)
	s.RenewSession(start, start)
	for _, c := range append([]change{silent(1, 0), silent(2, 0)}, changes...) {
		c(s)
	}
	return s
}

func silent(id model.NodeID, d time.Duration) change {
	return func(s *situation) { s.peers.nodes[id].contact = Contact{start - d, start - d, start - d} }
}

func inSync(ids ...model.NodeID) change  { return func(s *situation) { s.Partition.ISR = ids } }
func demoted(ids ...model.NodeID) change { return func(s *situation) { s.Partition.Demoted = ids } }
func pinged(r PingResult) change         { return func(s *situation) { r.Sent = start; s.ApplyPing(r, start) } }
func round(r Round) change               { return func(s *situation) { s.BeginRound(r, start) } }

func TestAnswers(t *testing.T) {
	// want has Serve, Wait or Redirect for each of these kinds.
	kinds := []Kind{LeaderWrite, Write, CoordinatorWrite, LatestRead, CommittedRead, EndRead, RackEndRead}
	f := func(name, want string, changes ...change) {
		t.Helper()
		var got strings.Builder
		s := newSituation(changes...)
		for _, s.Kind = range kinds {
			got.WriteByte("SWR"[View{&s.State, &s.peers, start}.Decide(s.Question)])
		}
		if got.String() != want {
			t.Errorf("%s: got %s, want %s", name, &got, want)
		}
	}
	var (
		isolated            = func(s *situation) { s.lease.until = start }
		noSession           = func(s *situation) { s.session.until = start - 1 }
		noLeases            = (*situation).StopLeases
		noGrant             = func(s *situation) { s.lease.grantedAt = 0 }
		unreached           = func(s *situation) { s.peers.reachedAt = 0 }
		outdated            = func(s *situation) { s.Outdated = true }
		hasELR              = func(s *situation) { s.Partition.ELR = []model.NodeID{1} }
		stepsDown           = func(s *situation) { s.Partition.SteppingDown = true }
		follower            = func(s *situation) { s.Partition.Leader = 1 }
		unknown             = func(s *situation) { s.Partition = nil }
		gone, hung, revoked = silent(1, time.Minute), round(Round{Disk: DiskHung}), pinged(PingResult{Demoted: true})
		granted             = pinged(PingResult{GrantsLease: true, IsCaughtUp: true})
	)
	f("healthy", "SSSSSSS")
	f("an unknown partition", "SSSSSSS", unknown)
	f("a single node", "SSSSSSS", noLeases, (*situation).EndSession, gone)
	f("no controller", "SSSSSSS", noGrant)
	f("a follower is gone", "SSSSSSS", gone)
	f("and the controller", "WSSSSSS", gone, noGrant)
	f("both followers", "WSSSSSS", gone, silent(2, time.Minute))
	f("the only follower, with a witness", "SSSSSSS", gone, inSync(0, 1), round(Round{NeedsWitness: true}))
	f("without one", "WSSSSSS", gone, inSync(0, 1), unreached, round(Round{NeedsWitness: true}))
	f("among two brokers", "SSSSSSS", gone, inSync(0, 1), unreached)
	f("the lease is ending", "WSSSSSS", func(s *situation) { s.lease.until = start + ContactWindow })
	f("a blocked disk", "WSSSSSS", round(Round{Disk: DiskBlocked}))
	f("a hung disk takes no lease", "WSSWSSS", hung, granted)
	f("hung and alone", "SSSSSSS", hung, inSync(0))

	f("isolated", "WSSSSSS", isolated, pinged(PingResult{IsCaughtUp: true}))
	f("no session", "WSSSSSS", noSession)
	f("a new session", "WSSSSSS", noSession, func(s *situation) { s.RenewSession(start, start); s.CaughtUp(start - 1) })
	f("it has caught up", "SSSSSSS", noSession, func(s *situation) { s.RenewSession(start, start); s.CaughtUp(start); s.CaughtUp(0) })
	f("a revoked lease", "WSSWSSS", revoked)
	f("a new one needs the metadata", "WSSWSSS", revoked, pinged(PingResult{GrantsLease: true}))
	f("with that", "SSSSSSS", revoked, granted)
	f("it ends the doubt", "WSSSSSS", revoked, granted, isolated)
	f("a renewal needs no metadata", "SSSSSSS", gone, noGrant, pinged(PingResult{GrantsLease: true}))
	f("isolated, before a fetch", "WSSWSSS", isolated, silent(1, time.Second))
	f("a follower is silent", "WSRRSSS", isolated, silent(1, 3*time.Second))
	f("both are", "RRRRSRR", isolated, silent(1, 3*time.Second), silent(2, 3*time.Second))
	f("one for a session", "RRRRSRR", isolated, gone)
	f("isolated and alone", "SSSSSSS", isolated, gone, inSync(0))
	f("with an ELR", "WSRRSSS", isolated, silent(1, 3*time.Second), inSync(0), hasELR)
	f("with an ELR and a lease", "SSSSSSS", inSync(0), hasELR)
	f("stopping, but no commit is possible", "SSSSSSS", inSync(0, 2), hasELR, func(s *situation) { s.Stopping, s.MinISR = true, 3 })

	f("stepping down", "SSSSSSS", stepsDown)
	f("demoted", "WSSSSSS", demoted(0))
	f("both", "WSRRSSS", stepsDown, demoted(0))
	f("all are demoted", "SSSSSSS", demoted(0, 1, 2))

	f("a follower without its leader", "SSSSSSS", follower, gone)
	f("an isolated one with it", "WSSSSSS", follower, isolated)
	f("an isolated one without it", "WSRRSRR", follower, isolated, silent(1, 3*time.Second))
	f("outside the ISR", "SSSSSSR", follower, inSync(1, 2))

	f("outdated", "RRRRRRR", outdated)
	f("and alone", "SSSSSSS", outdated, inSync(0))
	f("another is alone", "RRRRRRR", outdated, inSync(1))
	f("a coordinator", "RRRRRRR", outdated, inSync(0), func(s *situation) { s.ForCoordinator = true })
	f("alone since its own metadata", "RRRRSRR", outdated, inSync(0), func(s *situation) { s.Applied = newSituation().Applied })
	f("created since then", "RRRRRRR", outdated, inSync(0), func(s *situation) { s.Applied = nil })
}

func TestAdmission(t *testing.T) {
	f := func(s State, want ...Answer) {
		t.Helper()
		for i, k := range []Kind{Lookup, LogDirs, Metadata} {
			if got := s.Admit(k); got != want[i] {
				t.Errorf("kind %d: got %v, want %v", k, got, want[i])
			}
		}
	}
	f(State{}, Serve, Serve, Serve)
	f(State{Starting: true}, Redirect, Serve, Serve)
	f(State{Outdated: true}, Serve, Redirect, Close)
	f(State{Outdated: true, Borrowed: metadata.Empty()}, Serve, Redirect, Serve)
}

func TestLeaseOrSessionNeedsTheClock(t *testing.T) {
	noLeases, noSession := (*situation).StopLeases, (*situation).EndSession
	if !newSituation(noLeases).DependsOnTime() || !newSituation(noSession).DependsOnTime() || newSituation(noLeases, noSession).DependsOnTime() {
		t.Fail()
	}
}
