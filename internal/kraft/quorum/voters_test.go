package quorum

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The quorum has one, three or five voters. Other sizes are only transitional.
func TestQuorumSettlesAtOneThreeOrFiveVoters(t *testing.T) {
	f := func(voters, candidates, want string) {
		t.Helper()
		list := func(s string) (out []raft.Voter) {
			for _, c := range strings.ToLower(s) {
				out = append(out, raft.Voter{Replica: raft.Replica{ID: model.NodeID(c - 'a')}})
			}
			return out
		}
		isDead := func(v raft.Voter) bool { return strings.ContainsRune(voters, rune('A'+v.ID)) } // A capital letter marks a dead voter.
		isLeaving := func(v raft.Voter) bool { return v.ID == 'x'-'a' }
		got := ""
		c := voterChoice{voters: list(voters), candidates: list(candidates), size: planner.MaxVoters, lagging: -1}
		c.racks = planner.Quorum{Voters: make([]string, len(voters)), Candidates: make([]string, len(candidates))}
		for _, v := range c.next(isDead, isLeaving) {
			got += fmt.Sprintf("%c", 'a'+v.ID)
		}
		if got != want {
			t.Errorf("%s and %s: %s, want %s", voters, candidates, got, want)
		}
	}
	f("a", "", "")
	f("a", "b", "")
	f("a", "bc", "abc")
	f("a", "bcd", "abc")
	f("abc", "d", "")
	f("abc", "de", "abcd")
	f("abcd", "e", "abcde")
	f("abcde", "fg", "")
	f("abC", "", "")
	f("abC", "d", "ab")
	f("abx", "", "")
	f("abx", "d", "abxd")
	f("abxd", "", "abd")
	f("abCd", "", "abd")
	f("aBcde", "f", "acde")
	f("acde", "f", "acdef")
	f("aBcdef", "g", "acdef")
	f("ab", "", "")
	f("ab", "c", "abc")
}

// requestVoterRemoval sends RemoveRaftVoter for a node to the leader.
func requestVoterRemoval(t *testing.T, leader, m *clusterNode) wire.ErrorCode {
	r := wire.NewRemoveRaftVoterRequest()
	r.ClusterID, r.VoterID, r.VoterDirectoryID = nil, int32(m.id), m.dir.Meta().Directory
	return wire.ErrorCode(leader.Serve(t.Context(), r).(*wire.RemoveRaftVoterResponse).ErrorCode)
}

func isVoter(leader, m *clusterNode) bool {
	return slices.ContainsFunc(leader.Status().Voters, func(v Member) bool { return v.ID == m.id })
}

// A voter is removed if another node can replace it, or if it is gone.
func TestVoterIsRemovedIfReplaceableOrGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, nil)
		c.awaitVoters(3)
		leader := c.leader()
		ask := func(m *clusterNode) wire.ErrorCode { return requestVoterRemoval(t, leader, m) }
		votes := func(m *clusterNode) bool { return isVoter(leader, m) }
		var out, in *clusterNode
		for _, m := range c.nodes {
			if !votes(m) {
				in = m
			} else if m != leader {
				out = m
			}
		}
		if code := ask(in); code != wire.VoterNotFound {
			t.Errorf("removing an observer: %v", code)
		}
		if code := ask(out); code != wire.None || votes(out) || !votes(in) {
			t.Errorf("%v; the removed node is a voter: %v, its replacement is a voter: %v", code, votes(out), votes(in))
		}
		out.shutDown()
		time.Sleep(5 * time.Second) // The leader notices that it is down.
		if code := ask(in); code != wire.InvalidRequest || !votes(in) {
			t.Errorf("without a replacement: %v", code)
		}
		c.awaitVoters(3)
		in.shutDown()
		time.Sleep(5 * time.Second)
		if code := ask(in); code != wire.None {
			t.Errorf("removing a voter that is permanently gone: %v", code)
		}
		c.awaitVoters(1)
		c.create("a")
		c.awaitTopics("a")
	})
}

// Among the candidates, the one that an operator asked for becomes a voter.
func TestPreferredVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 7, nil)
		c.awaitVoters(5)
		leader := c.leader()
		var others []*clusterNode
		out := c.nodes[0]
		for _, m := range c.nodes {
			if !isVoter(leader, m) {
				others = append(others, m)
			} else if m != leader {
				out = m
			}
		}
		for _, in := range others {
			time.Sleep(voterRequestTTL / 2) // All observers have asked to become voters.
			r := wire.NewAddRaftVoterRequest()
			r.ClusterID, r.VoterID, r.VoterDirectoryID = nil, int32(in.id), in.dir.Meta().Directory
			if code := leader.Serve(t.Context(), r).(*wire.AddRaftVoterResponse).ErrorCode; wire.ErrorCode(code) != wire.RequestTimedOut {
				t.Errorf("a sixth voter: %v", wire.ErrorCode(code))
			}
			time.Sleep(voterRequestTTL / 2)
			if code := requestVoterRemoval(t, leader, out); code != wire.None || !isVoter(leader, in) {
				t.Errorf("%v, and node %d does not vote", code, in.id)
			}
			out = in
		}
	})
}

// A snapshot that ends at a voter change holds the new voter set. Otherwise a node that starts from it would form a
// quorum of the old voters.
func TestSnapshotHasVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *Options) { o.SnapshotBytes = 1 })
		c.awaitVoters(3)
		time.Sleep(time.Second)
		for _, m := range c.nodes {
			if s, err := m.loadSnapshot(); err != nil || len(s.voters) != 3 {
				t.Errorf("node %d, snapshot at %d: voters %v, %v", m.id, s.Offset, s.voters, err)
			}
		}
	})
}

// A node with a new disk fails while it replaces its old self as a voter. The two intact nodes keep their quorum,
// both remain voters, and the third becomes a voter when it is back.
func TestQuorumSurvivesFailureDuringDiskReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.awaitVoters(3)
		leader := c.leader()
		m := c.nodes[leader.id%3]
		m.shutDown()
		m.disk = vfs.NewMem()
		m.disk.SetCapacity(8 << 20)
		m.lostDisks++
		m.start()
		c.await("the first voter change", func() bool { return len(leader.Voters()) != 3 })
		m.crash()
		time.Sleep(2 * voterDeadTimeout)
		c.create("a")
		if voters := c.leader().Voters(); len(voters) < 2 {
			t.Errorf("voters %v, want both intact nodes", voters)
		}
		m.start()
		c.awaitVoters(3)
		c.awaitTopics("a")
	})
}

// A voter that restarts with process.roles=broker keeps its vote, because the majority may depend on it. Once it is
// replaced, it does not become a voter again, even if the quorum lacks one.
func TestBrokerOnlyNodeNeverBecomesAVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, nil)
		c.awaitVoters(3)
		isVoter := func(m *clusterNode) bool {
			return slices.ContainsFunc(c.leader().Voters(), func(v raft.Voter) bool { return v.ID == m.id })
		}
		followingVoter := func() *clusterNode {
			return c.nodes[slices.IndexFunc(c.nodes, func(m *clusterNode) bool { return m != c.leader() && isVoter(m) })]
		}
		broker := followingVoter()
		c.set = func(o *Options) { o.Observer = true }
		broker.shutDown()
		broker.start()
		if time.Sleep(2 * voterDeadTimeout); !isVoter(broker) {
			t.Fatal("the node has lost its vote")
		}
		broker.shutDown()
		time.Sleep(2 * voterDeadTimeout) // The fourth node replaces it.
		broker.start()
		followingVoter().shutDown()
		if time.Sleep(2 * voterDeadTimeout); isVoter(broker) {
			t.Error("the node has become a voter")
		}
	})
}
