package quorum

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Serve handles quorum requests: Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch for the metadata log, FetchSnapshot,
// AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter. It may block until ctx ends, as for a Fetch.
func (q *Quorum) Serve(ctx context.Context, r wire.Request) wire.Response {
	if q.foreignCluster(r) {
		return refuse(r, wire.InconsistentClusterID)
	}
	switch m := r.(type) {
	case *wire.FetchSnapshotRequest:
		return q.serveSnapshot(ctx, m)
	case *wire.AddRaftVoterRequest:
		code := q.serveVoter(ctx, raft.Voter{
			Replica: raft.Replica{ID: model.NodeID(m.VoterID), Directory: m.VoterDirectoryID},
			Endpoints: endpointsIn(m.Listeners, func(e *wire.AddRaftVoterRequestListener) (string, string, uint16) {
				return e.Name, e.Host, e.Port
			}),
		})
		answer := wire.NewAddRaftVoterResponse()
		answer.ErrorCode = int16(code)
		if code == wire.RequestTimedOut {
			answer.ErrorMessage = new("cannot add the voter yet: the quorum has 1, 3 or 5 voters, and a new voter must have caught up with the metadata log")
		}
		return answer
	case *wire.RemoveRaftVoterRequest:
		answer := wire.NewRemoveRaftVoterResponse()
		code, why := q.dismiss(ctx, raft.Replica{ID: model.NodeID(m.VoterID), Directory: m.VoterDirectoryID})
		if answer.ErrorCode = int16(code); why != "" {
			answer.ErrorMessage = &why
		}
		return answer
	case *wire.UpdateRaftVoterRequest:
		return refuse(r, q.serveVoter(ctx, raft.Voter{
			Replica: raft.Replica{ID: model.NodeID(m.VoterID), Directory: m.VoterDirectoryID},
			Endpoints: endpointsIn(m.Listeners, func(e *wire.UpdateRaftVoterRequestListener) (string, string, uint16) {
				return e.Name, e.Host, e.Port
			}),
		}))
	}
	a, ok := q.requestIn(r)
	if !ok {
		return refuse(r, wire.InvalidRequest)
	}
	var answer raft.Answer
	stranger := false
	done := q.do(ctx, func() error {
		if stranger = q.static && a.Kind != raft.Fetch; stranger {
			return nil
		}
		if a.at.host != "" && a.Epoch >= q.raft.Hard().Epoch {
			q.found = a.at
			delete(q.strays, a.at.id) // The leader has announced its address.
		}
		answer = q.raft.Serve(q.opts.Now(), a.Request)
		return nil
	})
	if !done {
		return refuse(r, wire.NotLeaderOrFollower)
	}
	if stranger { // This quorum has never had another voter.
		return refuse(r, wire.InconsistentVoterSet)
	}
	if a.Kind == raft.Fetch {
		return q.serveFetch(ctx, a, answer)
	}
	return q.respond(r, answer)
}

// respond converts a state machine response to a Kafka response.
func (q *Quorum) respond(r wire.Request, a raft.Answer) wire.Response {
	at := q.view.Load().at
	know := at.host != "" && at.id == a.Leader
	switch r.(type) {
	case *wire.VoteRequest:
		m := wire.NewVoteResponse()
		t := wire.Extend(&m.Topics)
		t.TopicName = metadata.LogTopic
		p := wire.Extend(&t.Partitions)
		p.ErrorCode, p.LeaderID, p.LeaderEpoch, p.VoteGranted = int16(a.Error), int32(a.Leader), int32(a.Epoch), a.Granted
		if know {
			m.NodeEndpoints = append(m.NodeEndpoints, wire.VoteResponseNodeEndpoint{NodeID: int32(at.id), Host: at.host, Port: at.port})
		}
		return m
	case *wire.BeginQuorumEpochRequest:
		m := wire.NewBeginQuorumEpochResponse()
		t := wire.Extend(&m.Topics)
		t.TopicName = metadata.LogTopic
		p := wire.Extend(&t.Partitions)
		p.ErrorCode, p.LeaderID, p.LeaderEpoch = int16(a.Error), int32(a.Leader), int32(a.Epoch)
		if know {
			m.NodeEndpoints = append(m.NodeEndpoints, wire.BeginQuorumEpochResponseNodeEndpoint{NodeID: int32(at.id), Host: at.host, Port: at.port})
		}
		return m
	}
	m := wire.NewEndQuorumEpochResponse()
	t := wire.Extend(&m.Topics)
	t.TopicName = metadata.LogTopic
	p := wire.Extend(&t.Partitions)
	p.ErrorCode, p.LeaderID, p.LeaderEpoch = int16(a.Error), int32(a.Leader), int32(a.Epoch)
	return m
}

// serveFetch returns the available records, or waits for the log or the high watermark to advance.
func (q *Quorum) serveFetch(ctx context.Context, a asked, answer raft.Answer) wire.Response {
	m := wire.NewFetchResponse()
	t := wire.Extend(&m.Responses)
	t.Topic, t.TopicID = metadata.LogTopic, model.UUID(metadata.LogTopicID())
	p := wire.Extend(&t.Partitions)
	v := q.view.Load()
	if answer.Error == wire.None && answer.Diverging == nil && answer.Snapshot == nil {
		v = q.awaitMore(ctx, a)
		if v.epoch != a.Epoch || v.leader != q.opts.Self {
			answer = raft.Answer{Error: wire.NotLeaderOrFollower, Epoch: v.epoch, Leader: v.leader}
		} else if err := q.readInto(p, a, v.readable); err != nil {
			answer.Error = wire.OffsetOutOfRange // A snapshot was taken meanwhile; the next fetch is redirected to it.
		}
	}
	p.ErrorCode, p.HighWatermark, p.LastStableOffset, p.LogStartOffset = int16(answer.Error), int64(v.committed), int64(v.committed), int64(q.log.Start())
	p.CurrentLeader = wire.FetchResponseLeaderIDAndEpoch{LeaderID: int32(answer.Leader), LeaderEpoch: int32(answer.Epoch)}
	if d := answer.Diverging; d != nil {
		p.DivergingEpoch = wire.FetchResponseEpochEndOffset{Epoch: int32(d.Epoch), EndOffset: int64(d.Offset)}
	}
	if s := answer.Snapshot; s != nil {
		p.SnapshotID = wire.FetchResponseSnapshotID{EndOffset: int64(s.Offset), Epoch: int32(s.Epoch)}
	}
	if v.at.host != "" && v.at.id == answer.Leader {
		m.NodeEndpoints = append(m.NodeEndpoints, wire.FetchResponseNodeEndpoint{NodeID: int32(v.at.id), Host: v.at.host, Port: int32(v.at.port)})
	}
	return m
}

// awaitMore waits until there is something to send, leadership is lost, or the fetch wait expires.
func (q *Quorum) awaitMore(ctx context.Context, a asked) *view {
	late := time.NewTimer(min(time.Duration(a.waitMs)*time.Millisecond, fetchWait))
	defer late.Stop()
	for {
		v := q.view.Load()
		if v.epoch != a.Epoch || v.leader != q.opts.Self || v.readable > a.Last.Offset || v.committed > a.Committed {
			return v
		}
		select {
		case <-v.changed:
			continue
		case <-late.C:
		case <-ctx.Done():
		case <-q.stopped:
		}
		return v
	}
}

func (q *Quorum) readInto(p *wire.FetchResponsePartitionData, a asked, limit model.Offset) error {
	p.Records = []byte{}
	if limit <= a.Last.Offset {
		return nil
	}
	piece, err := q.log.Read(a.Last.Offset, limit, a.maxBytes, true)
	if err != nil {
		return err
	}
	defer piece.Close()
	p.Records, err = piece.Bytes(nil)
	return err
}

// serveSnapshot sends a piece of a snapshot.
func (q *Quorum) serveSnapshot(ctx context.Context, r *wire.FetchSnapshotRequest) wire.Response {
	if len(r.Topics) != 1 || r.Topics[0].Name != metadata.LogTopic || len(r.Topics[0].Partitions) != 1 {
		return refuse(r, wire.InvalidRequest)
	}
	asked := &r.Topics[0].Partitions[0]
	from := raft.Replica{ID: model.NodeID(r.ReplicaID), Directory: asked.ReplicaDirectoryID}
	var answer raft.Answer
	done := q.do(ctx, func() error {
		answer = q.raft.Serve(q.opts.Now(), raft.Request{Kind: raft.FetchSnapshot, From: from, Epoch: model.Epoch(asked.CurrentLeaderEpoch)})
		return nil
	})
	if !done {
		return refuse(r, wire.NotLeaderOrFollower)
	}
	m := wire.NewFetchSnapshotResponse()
	t := wire.Extend(&m.Topics)
	t.Name = metadata.LogTopic
	p := wire.Extend(&t.Partitions)
	p.ErrorCode, p.Position = int16(answer.Error), asked.Position
	p.CurrentLeader = wire.FetchSnapshotResponseLeaderIDAndEpoch{LeaderID: int32(answer.Leader), LeaderEpoch: int32(answer.Epoch)}
	p.SnapshotID = wire.FetchSnapshotResponseSnapshotID(asked.SnapshotID)
	if answer.Error == wire.None {
		p.ErrorCode = int16(q.readSnapshotInto(p, min(r.MaxBytes, fetchBytes)))
	}
	return m
}

func (q *Quorum) readSnapshotInto(p *wire.FetchSnapshotResponsePartitionSnapshot, most int32) wire.ErrorCode {
	f, err := q.fs.Open(q.path(snapshotName(model.Offset(p.SnapshotID.EndOffset), model.Epoch(p.SnapshotID.Epoch))))
	if errors.Is(err, fs.ErrNotExist) {
		return wire.SnapshotNotFound
	} else if err != nil {
		return wire.KafkaStorageError
	}
	defer f.Close()
	if p.Size, err = f.Size(); err != nil {
		return wire.KafkaStorageError
	}
	if p.Position < 0 || p.Position >= p.Size || most <= 0 {
		return wire.PositionOutOfRange
	}
	p.UnalignedRecords = make([]byte, min(int64(most), p.Size-p.Position))
	if _, err := f.ReadAt(p.UnalignedRecords, p.Position); err != nil {
		return wire.KafkaStorageError
	}
	return wire.None
}

// serveVoter handles a replica's request to become a voter or to update its endpoints.
func (q *Quorum) serveVoter(ctx context.Context, v raft.Voter) (code wire.ErrorCode) {
	done := q.do(ctx, func() error {
		if !q.leads {
			code = wire.NotLeaderOrFollower
			return nil
		}
		ok, err := q.wants(v)
		if !ok {
			code = wire.RequestTimedOut // It may become a voter later: see nextVoters.
		}
		return err
	})
	if !done {
		return wire.NotLeaderOrFollower
	}
	return code
}

const (
	// dismissFor is the timeout for replacing a removed voter, and dismissLook is the polling interval.
	dismissFor  = 15 * time.Second
	dismissLook = 100 * time.Millisecond
)

// dismiss replaces a voter with another node. That takes two voter changes, each of which must be committed.
func (q *Quorum) dismiss(ctx context.Context, r raft.Replica) (wire.ErrorCode, string) {
	ctx, cancel := context.WithTimeout(ctx, dismissFor)
	defer cancel()
	for first := true; ; first = false {
		code := wire.RequestTimedOut
		done := q.do(ctx, func() error {
			switch {
			case !q.leads:
				code = wire.NotLeaderOrFollower
			case !q.raft.IsVoter(r) && first:
				code = wire.VoterNotFound
			case !q.raft.IsVoter(r):
				code = wire.None
			default:
				if q.dismissed = r; q.preferred == r {
					q.preferred = raft.Nobody()
				}
				return q.steer()
			}
			q.dismissed = raft.Nobody()
			return nil
		})
		if done && code != wire.RequestTimedOut {
			return code, ""
		}
		select {
		case <-time.After(dismissLook):
		case <-ctx.Done():
			q.do(context.Background(), func() error {
				q.dismissed = raft.Nobody()
				return nil
			})
			return wire.InvalidRequest, "no other node can replace it: the quorum must have 1, 3 or 5 voters"
		}
	}
}

// refuse returns a response with a top-level error code.
func refuse(r wire.Request, code wire.ErrorCode) wire.Response {
	answer := r.NewResponse()
	switch a := answer.(type) {
	case *wire.VoteResponse:
		a.ErrorCode = int16(code)
	case *wire.BeginQuorumEpochResponse:
		a.ErrorCode = int16(code)
	case *wire.EndQuorumEpochResponse:
		a.ErrorCode = int16(code)
	case *wire.FetchResponse:
		a.ErrorCode = int16(code)
	case *wire.FetchSnapshotResponse:
		a.ErrorCode = int16(code)
	case *wire.AddRaftVoterResponse:
		a.ErrorCode = int16(code)
	case *wire.RemoveRaftVoterResponse:
		a.ErrorCode = int16(code)
	case *wire.UpdateRaftVoterResponse:
		a.ErrorCode = int16(code)
	}
	return answer
}
