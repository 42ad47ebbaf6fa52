package raft

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// probe is node 1 of three voters in epoch 5, with ten records of epoch 3. Its cases are those that a simulation reaches
// rarely, or survives at the cost of a timeout.
type probe struct {
	*Machine
	now    time.Time
	sent   Request // The latest fetch.
	answer Response
	action LogAction
	at     Position
}

func newProbe() *probe {
	return (&probe{Machine: machineAt(5, 3), now: time.Unix(0, 0)}).appends(3, 10)
}

func voterList(ids ...model.NodeID) (all []Voter) {
	for _, id := range ids {
		all = append(all, Voter{Replica: Replica{ID: id}})
	}
	return all
}

func (p *probe) appends(epoch model.Epoch, end model.Offset, voters ...model.NodeID) *probe {
	p.Appended(epoch, end, voterList(voters...))
	p.Synced(p.now, end)
	return p
}

func (p *probe) does(f func(*Machine, time.Time)) *probe { f(p.Machine, p.now); return p }
func (p *probe) commits(end model.Offset) *probe         { p.UpdateHighWatermark(end); return p }
func (p *probe) trims(to Position) *probe                { p.Trimmed(to); return p }
func (p *probe) waits(d time.Duration) *probe            { p.now = p.now.Add(d); return p }
func (p *probe) dueIn() time.Duration                    { return p.NextDeadline().Sub(p.now) }

// ticks leaves only the requests of this tick in the outbox.
func (p *probe) ticks(d time.Duration) *probe {
	p.TakeRequests()
	if p.waits(d).Tick(p.now); len(p.outbox) > 0 && p.outbox[0].Kind == Fetch {
		p.sent = p.outbox[0]
	}
	return p
}

func (p *probe) serves(kind Kind, from model.NodeID, epoch model.Epoch, last Position) *probe {
	p.answer = p.Serve(p.now, Request{Kind: kind, From: Replica{ID: from}, To: p.opts.Self, Epoch: epoch, Last: last, Successors: []Replica{p.opts.Self}})
	return p
}

func (p *probe) gets(kind Kind, from model.NodeID) *probe {
	return p.serves(kind, from, p.state.Epoch, p.logEnd())
}

func (p *probe) hears(r Request, a Response) *probe {
	p.action, p.at = p.HandleResponse(p.now, r, a)
	return p
}

func (p *probe) votes(kind Kind, from model.NodeID, granted bool) *probe {
	return p.hears(Request{Kind: kind, To: Replica{ID: from}, Epoch: p.state.Epoch}, Response{Leader: model.NoNode, Granted: granted})
}

func (p *probe) fetches(a Response) *probe { return p.hears(p.sent, a) }

func asFollower() *probe    { return newProbe().gets(BeginEpoch, 2).ticks(0) }
func asProspective() *probe { return newProbe().ticks(2 * time.Second) }
func asCandidate() *probe   { return asProspective().votes(PreVote, 2, true) }
func asNewLeader() *probe   { return asCandidate().votes(Vote, 2, true) }
func asLeader() *probe      { return asNewLeader().appends(6, 11).gets(Fetch, 2) }
func asObserver() *probe    { return newProbe().appends(3, 11, 2, 3).commits(11) }
func asSoleVoter() *probe   { return newProbe().appends(3, 11, 1).ticks(0).appends(6, 12) }

func checkClaims(t *testing.T, claims map[string]bool) {
	t.Helper()
	for name, holds := range claims {
		if !holds {
			t.Error("untrue:", name)
		}
	}
}

func TestRulesOfElections(t *testing.T) {
	const second = time.Second
	restored := func(m *Machine, now time.Time) { m.opts.UnanimousUntil = now.Add(time.Minute) }
	fetched, lonely := func() *probe { return asFollower().fetches(Response{}) }, func() *probe { return asFollower().ticks(second) }
	isElected := func(p *probe) bool { _, ok := p.Elected(); return ok }
	failed := Response{Error: wire.InvalidVoterKey, Granted: true}
	checkClaims(t, map[string]bool{
		"a voter waits for its timeout":        newProbe().ticks(0).role == Unattached && newProbe().dueIn() == 0,
		"a sole voter does not":                asSoleVoter().ticks(time.Hour).IsActiveLeader() && asSoleVoter().NextDeadline().IsZero(),
		"an observer never campaigns":          asObserver().appends(3, 12, 2).ticks(time.Hour).role == Unattached && asObserver().ticks(0).NextDeadline().IsZero(),
		"one that stands aside waits":          newProbe().does((*Machine).StandAside).ticks(2*second).role == Unattached,
		"a pre-vote times out":                 asProspective().ticks(2*second).role == Unattached && lonely().ticks(2*second).role == Follower,
		"so does a vote":                       asCandidate().ticks(2*second).role == Prospective,
		"one refusal ends nothing":             lonely().votes(PreVote, 2, false).role == Prospective,
		"two lead back to the leader":          lonely().votes(PreVote, 2, false).votes(PreVote, 3, false).role == Follower,
		"without one, it asks again":           len(asProspective().votes(PreVote, 2, false).votes(PreVote, 3, false).ticks(second/4).outbox) == 2,
		"but not at once":                      len(asProspective().ticks(0).outbox) == 0,
		"nor for a refused vote":               len(asCandidate().votes(Vote, 2, false).ticks(second/4).outbox) == 1,
		"nor for a granted pre-vote":           len(asProspective().does(restored).votes(PreVote, 2, true).ticks(second/4).outbox) == 1,
		"a restored voter needs all pre-votes": asProspective().does(restored).votes(PreVote, 2, true).votes(PreVote, 3, true).votes(Vote, 2, true).role == Leader,
		"it still returns to a leader":         lonely().does(restored).votes(PreVote, 2, false).votes(PreVote, 3, false).role == Follower,
		"a pre-vote is no vote":                asCandidate().votes(PreVote, 3, true).role == Candidate && asProspective().votes(Vote, 3, true).role == Prospective,
		"an old vote is none":                  asCandidate().hears(Request{Kind: Vote, To: Replica{ID: 2}, Epoch: 5}, Response{Granted: true}).role == Candidate,
		"nor is an error":                      asCandidate().hears(Request{Kind: Vote, To: Replica{ID: 2}, Epoch: 6}, failed).role == Candidate,
		"a winner tells the others":            asNewLeader().outbox[len(asNewLeader().outbox)-1].Kind == BeginEpoch && len(asLeader().ticks(0).outbox) == 0,
		"and again if they are silent":         len(asLeader().ticks(second/2).outbox) == 2 && asLeader().ticks(second/2).dueIn() == second/4,
		"it begins its epoch once":             isElected(asNewLeader()) && !isElected(asLeader()) && !isElected(asNewLeader().does((*Machine).Resign)),
		"it is active after a commit":          !asNewLeader().IsActiveLeader() && !asLeader().does((*Machine).Resign).IsActiveLeader(),
		"it resigns without a majority":        asLeader().ticks(2*second).role == Unattached && !asFollower().HasLostMajority(time.Unix(60, 0)),
		"only a leader resigns":                asFollower().does((*Machine).Resign).role == Follower,

		"a removed voter may lead until the commit": newProbe().appends(3, 11, 2, 3).commits(10).ticks(2*second).role == Prospective,
		"a restored voter must hear from all":       !newProbe().does(restored).gets(PreVote, 3).answer.Granted,
		"an old epoch is fenced":                    newProbe().serves(Vote, 2, 4, Position{}).answer.Error == wire.FencedLeaderEpoch,
		"a vote for another disk is rejected":       newProbe().Serve(time.Time{}, Request{Kind: Vote, Epoch: 5}).Error == wire.InvalidVoterKey,
		"a later epoch beats a longer log":          newProbe().serves(Vote, 2, 5, Position{4, 1}).answer.Granted && !newProbe().serves(Vote, 2, 5, Position{2, 20}).answer.Granted,
		"a shorter log gets no vote":                newProbe().serves(Vote, 2, 5, Position{3, 9}).state.Voted == NoReplica(),
		"there is one vote":                         !newProbe().gets(Vote, 2).gets(Vote, 3).answer.Granted && newProbe().gets(PreVote, 2).gets(Vote, 3).answer.Granted,
		"repeating it changes nothing":              newProbe().gets(Vote, 2).gets(BeginEpoch, 2).gets(Vote, 2).role == Follower,
		"a live leader is not challenged":           !asLeader().gets(PreVote, 3).answer.Granted && !fetched().gets(PreVote, 3).answer.Granted,
		"one that is gone is":                       fetched().does((*Machine).LeaderGone).gets(PreVote, 3).answer.Granted,
		"the first voter goes first":                asFollower().does((*Machine).LeaderGone).dueIn() < second/8,
		"the next one waits":                        asFollower().appends(3, 11, 2, 3, 1).does((*Machine).LeaderGone).dueIn().Truncate(second/16) == 3*second/16,
		"a split vote is repeated soon":             asCandidate().gets(Vote, 2).dueIn() < second/8 && asCandidate().gets(PreVote, 2).dueIn() == second/4,
		"a follower is in no hurry":                 asFollower().gets(Vote, 3).gets(EndEpoch, 3).dueIn() == second,
		"a leader ignores its own end":              asLeader().gets(EndEpoch, 1).role == Leader,
		"no replica follows itself":                 newProbe().gets(BeginEpoch, 1).role == Unattached,
		"a response brings a new epoch":             newProbe().hears(Request{}, Response{Epoch: 7, Leader: model.NoNode}).state.Epoch == 7,
		"and its leader":                            newProbe().hears(Request{}, Response{Epoch: 7, Leader: 3}).state.Leader == 3,
		"so does the log":                           newProbe().appends(7, 11).state.Epoch == 7,
		"the last epoch keeps its leader":           newProbe().appends(LastEpoch, 11).hears(Request{}, Response{Epoch: LastEpoch, Leader: 3}).role == Follower,
	})
}

func TestRulesOfReplication(t *testing.T) {
	const second = time.Second
	fails := func(r Request) func(*Machine, time.Time) {
		return func(m *Machine, now time.Time) { m.RequestFailed(now, r) }
	}
	backsOff := func(m *Machine, _ time.Time) { m.opts.RetryBackoff = second / 2 }
	unsynced := func(m *Machine, _ time.Time) { m.Appended(5, 11, nil) }
	truncates := func(end model.Offset) func(*Machine, time.Time) {
		return func(m *Machine, _ time.Time) { m.Truncated(end) }
	}
	fetchAt := func(last Position) Response { return asLeader().trims(Position{3, 5}).serves(Fetch, 3, 6, last).answer }
	idle, first := func(p *probe) bool { return len(p.ticks(0).outbox) == 0 }, asFollower().sent
	withDisk := newProbe()
	withDisk.voterSets[0].voters[1].Directory = model.UUID{2}
	checkClaims(t, map[string]bool{
		"a fetch names the leader's disk":        withDisk.gets(BeginEpoch, 2).ticks(0).sent.To.Directory == model.UUID{2},
		"one fetch is in flight":                 idle(asFollower()) && idle(asFollower().votes(Vote, 2, true)) && idle(asFollower().does(fails(Request{Kind: Fetch}))),
		"a failed one is repeated":               !idle(asFollower().does(fails(first))) && idle(asFollower().does(backsOff).does(fails(first))),
		"a failed vote is no fetch":              idle(asProspective().does(fails(Request{Kind: PreVote}))),
		"a snapshot leaves the rest of an epoch": newProbe().trims(Position{3, 5}).logEnd() == Position{3, 10},
		"a search backs off too":                 idle(newProbe().does(backsOff).ticks(0).fetches(Response{})),
		"a follower syncs first":                 idle(asFollower().fetches(Response{}).does(unsynced)),
		"an old response counts for nothing":     idle(asFollower().does(fails(first)).ticks(0).hears(first, Response{})),
		"nor does a repeated one":                asFollower().fetches(Response{}).fetches(Response{}).action == NoAction,
		"nor one that names a leader":            newProbe().ticks(0).fetches(Response{Epoch: 5, Leader: 2}).action == NoAction,
		"nor an error":                           asFollower().fetches(Response{Error: wire.UnknownLeaderEpoch}).action == NoAction,
		"a response resets the timeout":          asFollower().waits(second/2).fetches(Response{}).ticks(0).dueIn() == second,
		"a leader that has stepped down is left": asFollower().fetches(Response{Error: wire.NotLeaderOrFollower, Leader: model.NoNode}).role == Unattached,
		"not for another node's error":           asFollower().fetches(Response{Error: wire.NotLeaderOrFollower, Leader: 2}).role == Follower,
		"nor for another error":                  asFollower().fetches(Response{Error: wire.UnknownLeaderEpoch, Leader: model.NoNode}).role == Follower,
		"a log is cut where it diverges":         asFollower().fetches(Response{Diverging: &Position{3, 7}}).at.Offset == 7,
		"but never below a commit":               asFollower().commits(8).fetches(Response{Diverging: &Position{3, 7}}).action == NoAction,
		"a snapshot replaces it":                 asFollower().fetches(Response{Snapshot: &Position{4, 20}}).action == Restore,
		"an older one does not":                  newProbe().trims(Position{3, 8}).trims(Position{3, 5}).snapshot.Offset == 8,
		"an epoch has one entry":                 len(newProbe().appends(3, 11).epochs) == 1 && newProbe().trims(Position{3, 10}).logEnd() == Position{3, 10},
		"a high watermark counts in its epoch":   asFollower().appends(5, 11).IsUpToDate(11) && !asFollower().appends(5, 11).IsUpToDate(10) && !asFollower().IsUpToDate(11),
		"or after a snapshot of it":              asFollower().appends(5, 11).trims(Position{5, 11}).IsUpToDate(11),

		"only a leader serves fetches":        asFollower().gets(Fetch, 3).answer.Error == wire.NotLeaderOrFollower,
		"and only in its epoch":               asLeader().serves(Fetch, 3, 5, Position{}).answer.Error == wire.FencedLeaderEpoch && asLeader().serves(Fetch, 3, 7, Position{}).answer.Error == wire.UnknownLeaderEpoch,
		"a download commits nothing":          !asNewLeader().appends(6, 11).gets(FetchSnapshot, 2).IsActiveLeader(),
		"nor does an earlier epoch":           asNewLeader().gets(Fetch, 2).HighWatermark() == 0,
		"a log before the snapshot needs it":  fetchAt(Position{}).Snapshot != nil && fetchAt(Position{3, 4}).Snapshot != nil && fetchAt(Position{2, 7}).Snapshot != nil,
		"at the snapshot, the epoch decides":  fetchAt(Position{4, 5}).Snapshot != nil && fetchAt(Position{3, 5}).Snapshot == nil,
		"after it, logs can diverge":          fetchAt(Position{4, 7}).Diverging != nil && fetchAt(Position{3, 11}).Diverging != nil,
		"an empty log does not":               asLeader().trims(Position{1, 0}).serves(Fetch, 3, 6, Position{}).answer.HighWatermark == 11,
		"a follower at the end has caught up": !asLeader().members[Replica{ID: 2}].LastCaughtUp.IsZero(),

		"voters change after a commit":            asNewLeader().CheckVoterChange(voterList(1, 2)) != nil && asLeader().appends(6, 12, 1, 2).CheckVoterChange(voterList(1)) != nil,
		"one at a time":                           asLeader().CheckVoterChange(voterList(1, 2)) == nil && asLeader().CheckVoterChange(voterList(1, 2, 3, 4, 5)) != nil,
		"a sole voter may add more":               asSoleVoter().CheckVoterChange(voterList(1, 2, 3)) == nil,
		"but not leave":                           asSoleVoter().CheckVoterChange(nil) != nil && asSoleVoter().CheckVoterChange(voterList(2)) != nil,
		"a removed leader stays for the commit":   asLeader().appends(6, 12, 2, 3).role == Leader && asLeader().appends(6, 12, 2, 3).gets(Fetch, 2).gets(Fetch, 3).role == Unattached,
		"it is no part of its majority":           asLeader().appends(6, 12, 2, 3).waits(second).gets(Fetch, 2).ticks(second).role == Unattached,
		"a snapshot has the voters of its offset": len(newProbe().appends(3, 11, 1).VotersBefore(10)) == 3 && len(newProbe().appends(3, 11, 1).VotersBefore(11)) == 1 && len(asObserver().VotersBefore(0)) == 2,
		"truncation undoes a change":              len(newProbe().appends(3, 11, 1).appends(3, 12, 1, 2).does(truncates(11)).Voters()) == 1,
	})
}

func TestLeaderTracksALimitedNumberOfObservers(t *testing.T) {
	p := asLeader()
	for id := range model.NodeID(maxObservers + 10) {
		p.gets(Fetch, 10+id)
	}
	p.Appended(6, 12, voterList(1, 2, 3, 4))
	if p.gets(FetchSnapshot, 4); len(p.members) != maxObservers+1 {
		t.Errorf("%d members with a new voter", len(p.members))
	}
	if p.waits(time.Hour).gets(FetchSnapshot, 10).gets(FetchSnapshot, 5); len(p.members) != 5 {
		t.Errorf("%d members, want three voters and two observers", len(p.members))
	}
}
