package quorum

import (
	"cmp"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
)

// Status is this node's view of the quorum. Only the leader tracks the progress of other replicas; on other nodes
// their times are zero and their End is model.NoOffset.
type Status struct {
	Leader        model.NodeID // model.NoNode if unknown.
	Epoch         model.Epoch
	HighWatermark model.Offset // The high watermark of the metadata log.
	Voters        []Member
	Observers     []Member
}

// Member is a replica of the metadata log.
type Member struct {
	ID        model.NodeID
	Directory model.UUID // The directory id of the member's metadata log.
	End       model.Offset
	// LastFetch is the time of the replica's last fetch, and LastCaughtUp when it was last caught up with the
	// leader.
	LastFetch, LastCaughtUp time.Time
	Endpoints               []raft.Endpoint
}

// Status returns the state of the quorum and its members.
func (q *Quorum) Status() Status {
	v := q.view.Load()
	s := Status{Leader: v.leader, Epoch: v.epoch, HighWatermark: v.highWatermark}
	var known []Member
	if m := q.members.Load(); v.leader == q.opts.Self && m != nil {
		known = slices.DeleteFunc(slices.Clone(*m), func(k Member) bool { return q.opts.Now().Sub(k.LastFetch) > raft.ObserverSessionTimeout })
	}
	for _, x := range v.voters {
		m := Member{ID: x.ID, Directory: x.Directory, End: model.NoOffset, Endpoints: x.Endpoints}
		if i := slices.IndexFunc(known, func(k Member) bool { return k.ID == x.ID && k.Directory == x.Directory }); i >= 0 {
			m.End, m.LastFetch, m.LastCaughtUp = known[i].End, known[i].LastFetch, known[i].LastCaughtUp
			known = slices.Delete(known, i, i+1)
		}
		if x.ID == q.opts.Self {
			m.End = q.log.End()
			if v.leader == x.ID {
				m.LastFetch, m.LastCaughtUp = q.opts.Now(), q.opts.Now()
			}
			if len(m.Endpoints) == 0 {
				m.Endpoints = q.endpoints()
			}
		}
		s.Voters = append(s.Voters, m)
	}
	s.Observers = known
	return s
}

// Every fetch updates the replica progress in Status, so the cost is quadratic in the number of replicas. Above maxExactMembers,
// updates are therefore memberReportInterval apart, unless a replica has begun to fetch.
const (
	maxExactMembers      = 16
	memberReportInterval = 500 * time.Millisecond
)

// reportMembers publishes the progress of the other replicas.
func (q *Quorum) reportMembers() {
	now, fetching := q.opts.Now(), 0
	q.raft.Members(func(_ raft.Replica, m raft.Member) {
		if m.End != model.NoOffset && now.Sub(m.LastFetch) <= raft.ObserverSessionTimeout {
			fetching++
		}
	})
	if fetching > maxExactMembers && fetching == q.membersReported && now.Sub(q.membersReportedAt) < memberReportInterval {
		return
	}
	q.membersReportedAt, q.membersReported = now, fetching
	var list []Member
	q.raft.Members(func(r raft.Replica, m raft.Member) {
		list = append(list, Member{ID: r.ID, Directory: r.Directory, End: m.End, LastFetch: m.LastFetch, LastCaughtUp: m.LastCaughtUp})
	})
	slices.SortFunc(list, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), slices.Compare(a.Directory[:], b.Directory[:]))
	})
	q.members.Store(&list)
}
