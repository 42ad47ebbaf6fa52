package quorum

import (
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// maxControlBatchBytes bounds the decompressed size of a control batch, which is normally uncompressed.
const maxControlBatchBytes = 1 << 20

// decodeVoters returns the voter set in a control batch, or nil if it has none.
func decodeVoters(b record.Batch) (voters []raft.Voter, err error) {
	if !b.IsControl() {
		return nil, nil
	}
	for r, err := range b.Records(maxControlBatchBytes) {
		if err != nil {
			return nil, err
		}
		c, err := record.ParseControl(r)
		if err != nil {
			return nil, err
		}
		if c.Type != record.KRaftVoters {
			continue
		}
		m := wire.NewVotersRecord()
		if err := m.ReadFrom(wire.NewReader(c.Value), 0); err != nil {
			return nil, err
		}
		voters = make([]raft.Voter, 0, len(m.Voters))
		for _, v := range m.Voters {
			x := raft.Voter{Replica: raft.Replica{ID: model.NodeID(v.VoterID), Directory: v.VoterDirectoryID}}
			for _, e := range v.Endpoints {
				x.Endpoints = append(x.Endpoints, raft.Endpoint{Listener: strings.Clone(e.Name), Host: strings.Clone(e.Host), Port: e.Port})
			}
			voters = append(voters, x)
		}
	}
	return voters, nil
}

// votersRecords returns the control records that store a voter set in a log or snapshot (KIP-853).
func votersRecords(voters []raft.Voter, now int64) ([]record.Record, error) {
	version := wire.NewKRaftVersionRecord()
	version.KRaftVersion = 1
	m := wire.NewVotersRecord()
	for _, v := range voters {
		x := wire.Extend(&m.Voters)
		x.VoterID, x.VoterDirectoryID, x.KRaftVersionFeature.MaxSupportedVersion = int32(v.ID), v.Directory, 1
		for _, e := range v.Endpoints {
			x.Endpoints = append(x.Endpoints, wire.VotersRecordEndpoint{Name: e.Listener, Host: e.Host, Port: e.Port})
		}
	}
	first, err := version.AppendTo(nil, 0)
	if err != nil {
		return nil, err
	}
	second, err := m.AppendTo(nil, 0)
	return []record.Record{record.ControlRecord(record.KRaftVersion, now, first), record.ControlRecord(record.KRaftVoters, now, second)}, err
}

// changeVoters appends a new voter set to the log.
func (q *Quorum) changeVoters(to []raft.Voter) error {
	records, err := votersRecords(to, q.opts.Now().UnixMilli())
	if err != nil {
		return err
	}
	b := record.NewBuilder(record.BuilderOptions{Control: true})
	for _, r := range records {
		if err := b.Add(r); err != nil {
			return err
		}
	}
	_, batch, err := b.Build(nil)
	if err != nil {
		return err
	}
	q.opts.Log.Info("changing the voters of the metadata quorum", "voters", len(to))
	if err := q.append(batch); err != nil {
		return err
	}
	q.skipBatch(batch)
	return q.sync()
}

const (
	// voterRequestTTL is how long a request to become a voter stays valid.
	voterRequestTTL = time.Minute
	// maxVoterRequests limits the number of stored requests to become a voter. It is ample for choosing a few voters.
	maxVoterRequests = 100
	// voterDeadTimeout is how long a voter must stop fetching before it may be replaced.
	voterDeadTimeout = time.Minute
)

// voterRequest is a replica's request to become a voter.
type voterRequest struct {
	voter raft.Voter
	at    time.Time
}

// recordVoterRequest records a replica's request to become a voter or to update its endpoints, and reports whether
// the request is satisfied.
func (q *Quorum) recordVoterRequest(v raft.Voter) (bool, error) {
	now := q.opts.Now()
	if len(v.Endpoints) == 0 { // An operator's request, which has only the replica's identity.
		q.preferred = v.Replica
		return q.raft.IsVoter(v.Replica), q.adjustVoters()
	}
	if !q.raft.IsVoter(v.Replica) && !q.opts.MayVote(v.ID) {
		return false, nil
	}
	q.voterRequests = slices.DeleteFunc(q.voterRequests, func(w voterRequest) bool { return w.voter.ID == v.ID || now.Sub(w.at) > voterRequestTTL })
	if len(q.voterRequests) < maxVoterRequests || v.Replica == q.preferred {
		q.voterRequests = append(q.voterRequests, voterRequest{v, now})
	}
	voters := slices.Clone(q.raft.Voters())
	if i := slices.IndexFunc(voters, func(x raft.Voter) bool { return x.Replica == v.Replica }); i >= 0 {
		if slices.Equal(voters[i].Endpoints, v.Endpoints) {
			return true, nil
		}
		voters[i] = v
		if q.raft.CheckVoterChange(voters) != nil {
			return false, nil
		}
		return true, q.changeVoters(voters)
	}
	if err := q.adjustVoters(); err != nil {
		return false, err
	}
	return q.raft.IsVoter(v.Replica), nil
}

// adjustVoters moves the number of voters towards 1, 3 or 5, and replaces failed voters with live nodes.
func (q *Quorum) adjustVoters() error {
	now := q.opts.Now()
	lastFetch, ready := map[raft.Replica]time.Time{q.self: now}, map[raft.Replica]bool{}
	newest := map[model.NodeID]time.Time{q.self.ID: now}
	q.raft.Members(func(r raft.Replica, m raft.Member) {
		lastFetch[r], ready[r] = m.LastFetch, now.Sub(m.LastCaughtUp) < q.opts.FetchTimeout
		if m.LastFetch.After(newest[r.ID]) {
			newest[r.ID] = m.LastFetch
		}
	})
	isDown := func(r raft.Replica) bool { return now.Sub(lastFetch[r]) > q.opts.FetchTimeout }
	isLeaving := func(v raft.Voter) bool { return v.Replica == q.voterToRemove }
	// If a voter's node fetches with a new directory ID, it has lost its disk, and the old voter is dead.
	isDead := func(v raft.Voter) bool {
		at := lastFetch[v.Replica]
		return now.Sub(at) >= voterDeadTimeout || at.Before(newest[v.ID]) || isLeaving(v) && isDown(v.Replica)
	}
	// The preferred replica replaces the removed voter, even if others asked earlier.
	only := q.voterToRemove != raft.NoReplica() && !q.raft.IsVoter(q.preferred) && !isDown(q.preferred)
	var candidates []raft.Voter
	for _, w := range q.voterRequests {
		if ready[w.voter.Replica] && !q.raft.IsVoter(w.voter.Replica) && w.voter.Replica != q.voterToRemove && (!only || w.voter.Replica == q.preferred) {
			candidates = append(candidates, w.voter)
		}
	}
	voters := slices.Clone(q.raft.Voters())
	if i := slices.IndexFunc(voters, func(v raft.Voter) bool { return v.Replica == q.self }); i >= 0 {
		voters[i].Endpoints = q.endpoints()
	}
	to := nextVoters(voters, candidates, isDead, isLeaving)
	shrinks := to == nil && !slices.ContainsFunc(q.voterRequests, func(w voterRequest) bool { return !q.raft.IsVoter(w.voter.Replica) && !isDown(w.voter.Replica) })
	if shrinks {
		// Two voters may be waiting for a replacement that has failed. Only an operator's removal leaves a sole voter,
		// because the metadata would then depend on one disk.
		keepEven := len(voters) == 2 && !q.isShrinking || q.opts.IsConfiguredSize != nil && q.opts.IsConfiguredSize(len(voters))
		to = shrinkVoters(voters, func(v raft.Voter) bool { return isLeaving(v) && isDown(v.Replica) }, q.self, keepEven)
	}
	if to == nil || q.raft.CheckVoterChange(to) != nil {
		return nil
	}
	q.isShrinking = shrinks
	return q.changeVoters(to)
}

// maxVoters is the largest quorum. More voters would add latency for little safety.
const maxVoters = 5

// nextVoters returns the voter set after the next change, or nil if none is due. An even number of voters is only
// transitional, because it tolerates no more failures than one voter fewer. A sole voter gains two voters at once,
// because a quorum of two tolerates no failure.
//
// A dead voter is removed before its replacement is added. Four voters of which one is dead need all the others, so
// a failure of the new voter would stop the quorum. A leaving voter still votes, so it is removed last.
func nextVoters(voters, candidates []raft.Voter, isDead, isLeaving func(raft.Voter) bool) []raft.Voter {
	dead, leaving := slices.IndexFunc(voters, isDead), slices.IndexFunc(voters, isLeaving)
	even := len(voters)%2 == 0
	switch {
	case len(voters) == 1 && len(candidates) >= 2:
		return append(voters, candidates[:2]...)
	case len(voters) == 1:
		return nil
	case dead >= 0 && len(voters) > 2 && (even || len(candidates) > 0):
		return slices.Delete(voters, dead, dead+1)
	case leaving >= 0 && len(voters) > 2 && even:
		return slices.Delete(voters, leaving, leaving+1)
	case len(candidates) > 0 && (even || leaving >= 0), len(candidates) >= 2 && len(voters) < maxVoters:
		return append(voters, candidates[0])
	}
	return nil
}

// shrinkVoters returns the next voter set of a shrinking cluster, or nil if no change is due. It first removes a
// departing voter without a replacement. If that leaves an even number, it then removes another voter, because the
// extra voter adds no fault tolerance. keepEven prevents that second step.
func shrinkVoters(voters []raft.Voter, leaves func(raft.Voter) bool, leader raft.Replica, keepEven bool) []raft.Voter {
	at := slices.IndexFunc(voters, leaves)
	if at < 0 && len(voters)%2 == 0 && !keepEven {
		at = slices.IndexFunc(voters, func(v raft.Voter) bool { return v.Replica != leader })
	}
	if at < 0 || len(voters) == 1 {
		return nil
	}
	return slices.Delete(voters, at, at+1)
}

// endpoints returns the endpoints at which other nodes reach this one.
func (q *Quorum) endpoints() []raft.Endpoint {
	if q.opts.Endpoint == nil {
		return nil
	}
	var e raft.Endpoint
	e.Listener, e.Host, e.Port = q.opts.Endpoint()
	return []raft.Endpoint{e}
}
