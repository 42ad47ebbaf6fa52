package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/lib/jsonsum"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

const (
	stateFile = "quorum-state"
	// maxStateBytes limits the size of the quorum-state file. It is far more than even a large voter set needs.
	maxStateBytes = 1 << 20
)

// staticQuorumState is Kafka's quorum-state at data version 0, for a quorum whose voter set is not in the log. In
// Barnabas that means a sole voter.
type staticQuorumState struct {
	ClusterID     string  `json:"clusterId"`
	LeaderID      int32   `json:"leaderId"`
	LeaderEpoch   int32   `json:"leaderEpoch"`
	VotedID       int32   `json:"votedId"`
	AppliedOffset int64   `json:"appliedOffset"`
	CurrentVoters []voter `json:"currentVoters"`
	DataVersion   int     `json:"data_version"`
}

type voter struct {
	VoterID int32 `json:"voterId"`
}

// dynamicQuorumState is data version 1 (KIP-853).
type dynamicQuorumState struct {
	LeaderID         int32  `json:"leaderId"`
	LeaderEpoch      int32  `json:"leaderEpoch"`
	VotedID          int32  `json:"votedId"`
	VotedDirectoryID string `json:"votedDirectoryId"`
	DataVersion      int    `json:"data_version"`
}

// initialState returns the state of a node without a quorum-state file.
func initialState() raft.PersistentState {
	return raft.PersistentState{Epoch: model.NoEpoch, Leader: model.NoNode, Voted: raft.NoReplica()}
}

// readState returns the persisted quorum state, and whether this node was or will be a sole voter.
func (q *Quorum) readState() (h raft.PersistentState, alone bool, err error) {
	h = initialState()
	b, err := vfs.ReadFile(q.fs, q.path(stateFile), maxStateBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return h, !q.opts.Join, nil
	}
	if err != nil {
		return h, false, err
	}
	var s struct {
		staticQuorumState
		VotedDirectoryID string `json:"votedDirectoryId"`
	}
	if err := jsonsum.Unmarshal(b, &s); err != nil {
		return h, false, fmt.Errorf("%s: damaged: delete it if this node is the only voter, "+
			"or else %s: %w", q.path(stateFile), rejoinEmpty, err)
	}
	for _, v := range s.CurrentVoters {
		if v.VoterID != int32(q.opts.Self) {
			return h, false, otherVoterError(q.path(stateFile), model.NodeID(v.VoterID))
		}
	}
	h.Epoch, h.Leader = model.Epoch(s.LeaderEpoch), model.NodeID(s.LeaderID)
	if s.VotedID >= 0 {
		h.Voted.ID = model.NodeID(s.VotedID)
		if h.Voted.Directory, err = model.ParseUUID(s.VotedDirectoryID); err != nil && s.DataVersion > 0 {
			return h, false, fmt.Errorf("%s: damaged: %w", q.path(stateFile), err)
		}
	} else if h.Leader == q.opts.Self {
		h.Voted = q.self // A leader has voted for itself.
	}
	return h, s.DataVersion == 0 && !q.opts.Join || len(s.CurrentVoters) > 0, nil
}

func otherVoterError(what string, id model.NodeID) error {
	return fmt.Errorf("%s: node %d is a voter too; a directory of a larger quorum cannot be taken over by one node", what, id)
}

// persistState makes the machine's state durable if it has changed.
func (q *Quorum) persistState() error {
	h := q.raft.PersistentState()
	if h == q.stored {
		return nil
	}
	if h.Leader == q.opts.Self {
		h.Voted = raft.NoReplica() // Kafka also omits the vote in this case.
	}
	var s any = dynamicQuorumState{int32(h.Leader), int32(h.Epoch), int32(h.Voted.ID), h.Voted.Directory.String(), 1}
	if q.staticQuorum {
		s = staticQuorumState{LeaderID: int32(h.Leader), LeaderEpoch: int32(h.Epoch), VotedID: int32(h.Voted.ID), CurrentVoters: []voter{{int32(q.opts.Self)}}}
	}
	err := q.writeState(s)
	if err == nil {
		q.stored = q.raft.PersistentState()
	}
	return err
}

func (q *Quorum) writeState(s any) error {
	b, err := jsonsum.Marshal(s)
	if err != nil {
		return err
	}
	return q.writeWithSpaceRetry(func() error { return vfs.WriteFile(q.fs, q.path(stateFile), b) })
}

// checkVoters rejects a log with other voters if this node cannot contact peers, or if it has lost its quorum-state
// and could vote twice in an epoch.
func (q *Quorum) checkVoters(state raft.PersistentState) error {
	voters := q.raft.Voters()
	i := slices.IndexFunc(voters, func(v raft.Voter) bool { return v.ID != q.opts.Self })
	switch {
	case i < 0:
		return nil
	case q.opts.Peers == nil:
		return otherVoterError(q.dir, voters[i].ID)
	case state == initialState() && q.raft.IsVoter(q.self):
		return q.missingStateError()
	}
	return nil
}
