package quorum

import (
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// clusterID returns the cluster id for requests, or nil if this node has none yet.
func (q *Quorum) clusterID() *string {
	if id := q.opts.Dir.Meta().Cluster; id != "" {
		return &id
	}
	return nil
}

// encodeRequest converts a state machine request to a Kafka request.
func (q *Quorum) encodeRequest(r raft.Request) wire.Request {
	switch r.Kind {
	case raft.BeginEpoch:
		m := wire.NewBeginQuorumEpochRequest()
		m.ClusterID, m.VoterID = q.clusterID(), int32(r.To.ID)
		t := wire.Extend(&m.Topics)
		t.TopicName = metadata.LogTopic
		p := wire.Extend(&t.Partitions)
		p.LeaderID, p.LeaderEpoch, p.VoterDirectoryID = int32(r.From.ID), int32(r.Epoch), r.To.Directory
		for _, e := range q.endpoints() {
			m.LeaderEndpoints = append(m.LeaderEndpoints, wire.BeginQuorumEpochRequestLeaderEndpoint{Name: e.Listener, Host: e.Host, Port: e.Port})
		}
		return m
	case raft.EndEpoch:
		m := wire.NewEndQuorumEpochRequest()
		m.ClusterID = q.clusterID()
		t := wire.Extend(&m.Topics)
		t.TopicName = metadata.LogTopic
		p := wire.Extend(&t.Partitions)
		p.LeaderID, p.LeaderEpoch = int32(r.From.ID), int32(r.Epoch)
		for _, s := range r.Successors {
			p.PreferredSuccessors = append(p.PreferredSuccessors, int32(s.ID))
			p.PreferredCandidates = append(p.PreferredCandidates, wire.EndQuorumEpochRequestReplicaInfo{CandidateID: int32(s.ID), CandidateDirectoryID: s.Directory})
		}
		for _, e := range q.endpoints() {
			m.LeaderEndpoints = append(m.LeaderEndpoints, wire.EndQuorumEpochRequestLeaderEndpoint{Name: e.Listener, Host: e.Host, Port: e.Port})
		}
		return m
	case raft.Fetch:
		m := wire.NewFetchRequest()
		m.ClusterID, m.MaxWaitMs, m.MaxBytes = q.clusterID(), int32(fetchMaxWait.Milliseconds()), fetchMaxBytes
		m.ReplicaState.ReplicaID = int32(r.From.ID)
		t := wire.Extend(&m.Topics)
		t.Topic, t.TopicID = metadata.LogTopic, model.UUID(metadata.LogTopicID())
		p := wire.Extend(&t.Partitions)
		p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch = int32(r.Epoch), int64(r.Last.Offset), int32(r.Last.Epoch)
		p.PartitionMaxBytes, p.ReplicaDirectoryID, p.HighWatermark = fetchMaxBytes, r.From.Directory, int64(r.HighWatermark)
		return m
	}
	m := wire.NewVoteRequest()
	m.ClusterID, m.VoterID = q.clusterID(), int32(r.To.ID)
	t := wire.Extend(&m.Topics)
	t.TopicName = metadata.LogTopic
	p := wire.Extend(&t.Partitions)
	p.ReplicaEpoch, p.ReplicaID, p.ReplicaDirectoryID, p.VoterDirectoryID = int32(r.Epoch), int32(r.From.ID), r.From.Directory, r.To.Directory
	p.LastOffsetEpoch, p.LastOffset, p.PreVote = int32(r.Last.Epoch), int64(r.Last.Offset), r.Kind == raft.PreVote
	return m
}

// peerResponse is a decoded response from another node.
type peerResponse struct {
	raft.Response
	at      address // The leader's address, if the responder knows it.
	records []byte
}

// decodeResponse decodes a Kafka response. If the response has no entry for the metadata log, the result is an error
// whose epoch does not affect the state machine.
func (q *Quorum) decodeResponse(response wire.Response) peerResponse {
	a := peerResponse{Response: raft.Response{Error: wire.UnknownServerError, Epoch: model.NoEpoch, Leader: model.NoNode}}
	setResult := func(code int16, leader, epoch int32) {
		a.Error, a.Leader, a.Epoch = wire.ErrorCode(code), model.NodeID(leader), model.Epoch(epoch)
	}
	setLeaderAddress := func(id int32, host string, port uint16) {
		if model.NodeID(id) == a.Leader {
			a.at = address{a.Leader, strings.Clone(host), port}
		}
	}
	switch m := response.(type) {
	case *wire.VoteResponse:
		if m.ErrorCode == 0 && len(m.Topics) == 1 && len(m.Topics[0].Partitions) == 1 {
			p := &m.Topics[0].Partitions[0]
			setResult(p.ErrorCode, p.LeaderID, p.LeaderEpoch)
			a.Granted = p.VoteGranted
		}
		for _, e := range m.NodeEndpoints {
			setLeaderAddress(e.NodeID, e.Host, e.Port)
		}
	case *wire.BeginQuorumEpochResponse:
		if m.ErrorCode == 0 && len(m.Topics) == 1 && len(m.Topics[0].Partitions) == 1 {
			p := &m.Topics[0].Partitions[0]
			setResult(p.ErrorCode, p.LeaderID, p.LeaderEpoch)
		}
		for _, e := range m.NodeEndpoints {
			setLeaderAddress(e.NodeID, e.Host, e.Port)
		}
	case *wire.EndQuorumEpochResponse:
		if m.ErrorCode == 0 && len(m.Topics) == 1 && len(m.Topics[0].Partitions) == 1 {
			p := &m.Topics[0].Partitions[0]
			setResult(p.ErrorCode, p.LeaderID, p.LeaderEpoch)
		}
	case *wire.FetchResponse:
		if m.ErrorCode == 0 && len(m.Responses) == 1 && len(m.Responses[0].Partitions) == 1 {
			p := &m.Responses[0].Partitions[0]
			setResult(p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch)
			a.HighWatermark, a.records = model.Offset(p.HighWatermark), p.Records
			if d := p.DivergingEpoch; d.EndOffset >= 0 {
				a.Diverging = &raft.Position{Epoch: model.Epoch(d.Epoch), Offset: model.Offset(d.EndOffset)}
			}
			if s := p.SnapshotID; s.EndOffset >= 0 {
				a.Snapshot = &raft.Position{Epoch: model.Epoch(s.Epoch), Offset: model.Offset(s.EndOffset)}
			}
		}
		for _, e := range m.NodeEndpoints {
			setLeaderAddress(e.NodeID, e.Host, uint16(e.Port))
		}
	}
	return a
}

func (q *Quorum) snapshotRequest(r raft.Request, at raft.Position, position int64) wire.Request {
	m := wire.NewFetchSnapshotRequest()
	m.ClusterID, m.ReplicaID, m.MaxBytes = q.clusterID(), int32(r.From.ID), fetchMaxBytes
	t := wire.Extend(&m.Topics)
	t.Name = metadata.LogTopic
	p := wire.Extend(&t.Partitions)
	p.CurrentLeaderEpoch, p.Position, p.ReplicaDirectoryID = int32(r.Epoch), position, r.From.Directory
	p.SnapshotID = wire.FetchSnapshotRequestSnapshotID{EndOffset: int64(at.Offset), Epoch: int32(at.Epoch)}
	return m
}

// snapshotChunk returns the snapshot chunk in a response.
func snapshotChunk(response wire.Response) (*wire.FetchSnapshotResponsePartitionSnapshot, error) {
	m, ok := response.(*wire.FetchSnapshotResponse)
	if !ok || m.ErrorCode != 0 || len(m.Topics) != 1 || len(m.Topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("%w: no snapshot", errInvalidLogData)
	}
	p := &m.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return nil, wire.ErrorCode(p.ErrorCode)
	}
	return p, nil
}

func (q *Quorum) addVoterRequest(v raft.Voter) wire.Request {
	m := wire.NewAddRaftVoterRequest()
	m.ClusterID, m.TimeoutMs, m.VoterID, m.VoterDirectoryID = q.clusterID(), int32(voterCheckInterval.Milliseconds()), int32(v.ID), v.Directory
	for _, e := range v.Endpoints {
		m.Listeners = append(m.Listeners, wire.AddRaftVoterRequestListener{Name: e.Listener, Host: e.Host, Port: e.Port})
	}
	return m
}

func (q *Quorum) updateVoterRequest(v raft.Voter) wire.Request {
	m := wire.NewUpdateRaftVoterRequest()
	m.ClusterID, m.CurrentLeaderEpoch, m.VoterID, m.VoterDirectoryID = q.clusterID(), int32(q.stored.Epoch), int32(v.ID), v.Directory
	m.KRaftVersionFeature.MaxSupportedVersion = 1
	for _, e := range v.Endpoints {
		m.Listeners = append(m.Listeners, wire.UpdateRaftVoterRequestListener{Name: e.Listener, Host: e.Host, Port: e.Port})
	}
	return m
}

// peerRequest is a decoded incoming request, with its Fetch parameters.
type peerRequest struct {
	raft.Request
	at       address // The leader's address, in a BeginQuorumEpoch.
	maxBytes int
	waitMs   int32
}

// decodeRequest decodes a Kafka request. It returns false if the request is invalid or not for the metadata log.
func (q *Quorum) decodeRequest(r wire.Request) (a peerRequest, ok bool) {
	me := func(id int32, directory model.UUID) raft.Replica {
		if id < 0 { // Older versions have no directory ids.
			return q.self
		}
		return raft.Replica{ID: model.NodeID(id), Directory: directory}
	}
	switch m := r.(type) {
	case *wire.VoteRequest:
		if len(m.Topics) != 1 || m.Topics[0].TopicName != metadata.LogTopic || len(m.Topics[0].Partitions) != 1 {
			return a, false
		}
		p := &m.Topics[0].Partitions[0]
		a.Request = raft.Request{
			Kind: raft.Vote, From: raft.Replica{ID: model.NodeID(p.ReplicaID), Directory: p.ReplicaDirectoryID}, To: me(m.VoterID, p.VoterDirectoryID),
			Epoch: model.Epoch(p.ReplicaEpoch), Last: raft.Position{Epoch: model.Epoch(p.LastOffsetEpoch), Offset: model.Offset(p.LastOffset)},
		}
		if p.PreVote {
			a.Kind = raft.PreVote
		}
		return a, p.ReplicaID >= 0 && p.ReplicaEpoch >= 0
	case *wire.BeginQuorumEpochRequest:
		if len(m.Topics) != 1 || m.Topics[0].TopicName != metadata.LogTopic || len(m.Topics[0].Partitions) != 1 {
			return a, false
		}
		p := &m.Topics[0].Partitions[0]
		a.Request = raft.Request{Kind: raft.BeginEpoch, From: raft.Replica{ID: model.NodeID(p.LeaderID)}, To: me(m.VoterID, p.VoterDirectoryID), Epoch: model.Epoch(p.LeaderEpoch)}
		if len(m.LeaderEndpoints) > 0 {
			e := m.LeaderEndpoints[0]
			a.at = address{a.From.ID, strings.Clone(e.Host), e.Port}
		}
		return a, p.LeaderID >= 0
	case *wire.EndQuorumEpochRequest:
		if len(m.Topics) != 1 || m.Topics[0].TopicName != metadata.LogTopic || len(m.Topics[0].Partitions) != 1 {
			return a, false
		}
		p := &m.Topics[0].Partitions[0]
		a.Request = raft.Request{Kind: raft.EndEpoch, From: raft.Replica{ID: model.NodeID(p.LeaderID)}, To: q.self, Epoch: model.Epoch(p.LeaderEpoch)}
		for _, c := range p.PreferredCandidates {
			a.Successors = append(a.Successors, raft.Replica{ID: model.NodeID(c.CandidateID), Directory: c.CandidateDirectoryID})
		}
		return a, true
	case *wire.FetchRequest:
		if len(m.Topics) != 1 || m.Topics[0].Topic != metadata.LogTopic && m.Topics[0].TopicID != model.UUID(metadata.LogTopicID()) || len(m.Topics[0].Partitions) != 1 {
			return a, false
		}
		p := &m.Topics[0].Partitions[0]
		a.Request = raft.Request{
			Kind: raft.Fetch, From: raft.Replica{ID: model.NodeID(max(m.ReplicaID, m.ReplicaState.ReplicaID)), Directory: p.ReplicaDirectoryID},
			Epoch: model.Epoch(p.CurrentLeaderEpoch), HighWatermark: model.Offset(p.HighWatermark),
			Last: raft.Position{Epoch: model.Epoch(p.LastFetchedEpoch), Offset: model.Offset(p.FetchOffset)},
		}
		// Kafka's followers leave PartitionMaxBytes at 0, and its leaders ignore it.
		a.maxBytes, a.waitMs = int(min(m.MaxBytes, fetchMaxBytes)), m.MaxWaitMs
		return a, a.From.ID >= 0 && p.FetchOffset >= 0
	}
	return a, false
}

// isFromOtherCluster reports whether a request comes from another cluster.
func (q *Quorum) isFromOtherCluster(r wire.Request) bool {
	var id *string
	switch m := r.(type) {
	case *wire.VoteRequest:
		id = m.ClusterID
	case *wire.BeginQuorumEpochRequest:
		id = m.ClusterID
	case *wire.EndQuorumEpochRequest:
		id = m.ClusterID
	case *wire.FetchRequest:
		id = m.ClusterID
	case *wire.FetchSnapshotRequest:
		id = m.ClusterID
	case *wire.AddRaftVoterRequest:
		id = m.ClusterID
	case *wire.RemoveRaftVoterRequest:
		id = m.ClusterID
	case *wire.UpdateRaftVoterRequest:
		id = m.ClusterID
	}
	return id != nil && *id != q.opts.Dir.Meta().Cluster
}

// decodeEndpoints copies the listeners from a request.
func decodeEndpoints[T any](list []T, each func(*T) (name, host string, port uint16)) (out []raft.Endpoint) {
	for i := range list {
		name, host, port := each(&list[i])
		out = append(out, raft.Endpoint{Listener: strings.Clone(name), Host: strings.Clone(host), Port: port})
	}
	return slices.Clip(out)
}
