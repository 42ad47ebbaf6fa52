package kafkaapi

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// describeQuorum describes the metadata quorum (KIP-595).
func (s *session) describeQuorum(c *call, q *wire.DescribeQuorumRequest) wire.Response {
	r := wire.NewDescribeQuorumResponse()
	only := len(q.Topics) == 1 && q.Topics[0].TopicName == metadata.LogTopic &&
		len(q.Topics[0].Partitions) == 1 && q.Topics[0].Partitions[0].PartitionIndex == 0
	for i := range q.Topics {
		x := wire.Extend(&r.Topics)
		x.TopicName = q.Topics[i].TopicName
		for _, p := range q.Topics[i].Partitions {
			y := wire.Extend(&x.Partitions)
			if y.PartitionIndex = p.PartitionIndex; only {
				s.describeVoters(c, y)
				continue
			}
			y.ErrorCode = int16(wire.UnknownTopicOrPartition)
			if c.Version >= quorumDirectories {
				y.ErrorMessage = new(wire.UnknownTopicOrPartition.Message())
			}
		}
	}
	if only && c.Version >= quorumDirectories {
		s.describeNodes(r, q.IncludeLogDirReports || q.IncludeBalancer)
	}
	if q.IncludeLogDirReports && s.opts.LeaderDecisions != nil {
		s.addElections(r, q.IncludeAllWaits)
	}
	if q.IncludeReplicaCounts {
		s.addReplicaCounts(c, r)
	}
	if q.IncludeLogDirReports && s.opts.LogDirReport != nil {
		s.addLogDirReports(r)
	}
	if q.IncludeBalancer && s.opts.BalancerReport != nil {
		r.Balancer = s.opts.BalancerReport(func(topic string) bool { return s.isVisible(c, acl.Topic, topic) })
	}
	return r
}

// addElections adds the controller's decisions about leaders. They name topics only by id.
func (s *session) addElections(r *wire.DescribeQuorumResponse, allWaits bool) {
	for _, d := range s.opts.LeaderDecisions(s.opts.Metadata.Image(), allWaits) {
		r.Elections = append(r.Elections, wire.DescribeQuorumResponseElection{
			TopicID: d.Topic, PartitionIndex: d.Partition, LeaderID: int32(d.Leader), Reason: d.Reason, Waiting: d.Waiting, Remedy: d.Remedy,
		})
	}
}

// addLogDirReports adds the reports of the brokers. A dedicated controller adds its own, because it makes the metadata backups.
func (s *session) addLogDirReports(r *wire.DescribeQuorumResponse) {
	add := func(id model.NodeID) {
		if report := s.opts.LogDirReport(id); report != nil {
			r.LogDirReports = append(r.LogDirReports, wire.DescribeQuorumResponseLogDirReport{NodeID: int32(id), Report: report})
		}
	}
	for _, b := range s.opts.Metadata.Image().Brokers() {
		add(b.ID)
	}
	if s.opts.Config.Cluster.ControllerOnly {
		add(s.opts.Self)
	}
}

// describeNodes adds the voters' endpoints. A standalone broker reports none. Only Barnabas's own tools get the racks.
func (s *session) describeNodes(r *wire.DescribeQuorumResponse, withRacks bool) {
	if s.opts.Cluster == nil {
		wire.Extend(&r.Nodes).NodeID = int32(s.opts.Self)
		return
	}
	status := s.opts.Cluster.Status()
	for _, v := range s.quorumMembers(status) {
		x := wire.Extend(&r.Nodes)
		if x.NodeID = int32(v.ID); withRacks {
			x.Rack = s.opts.Metadata.Image().Rack(v.ID)
		}
		if isAlone(status) && !s.opts.Config.Cluster.ControllerOnly {
			continue
		}
		for _, e := range v.Endpoints {
			y := wire.Extend(&x.Listeners)
			y.Name, y.Host, y.Port = e.Listener, e.Host, e.Port
		}
	}
}

// quorumMembers returns the voters, plus the controller-only nodes that are not currently voters.
func (s *session) quorumMembers(status quorum.Status) []quorum.Member {
	all, image := status.Voters, s.opts.Metadata.Image()
	for _, n := range image.Nodes() {
		if image.Controller(n.ID) == nil || slices.ContainsFunc(all, func(m quorum.Member) bool { return m.ID == n.ID }) {
			continue
		}
		m := quorum.Member{ID: n.ID}
		for _, e := range n.Endpoints {
			m.Endpoints = append(m.Endpoints, raft.Endpoint{Listener: e.Listener, Host: e.Host, Port: e.Port})
		}
		all = append(all, m)
	}
	return all
}

// quorumDirectories is the first DescribeQuorum version with directory IDs and nodes (KIP-853).
const quorumDirectories = 2

func (s *session) describeVoters(c *call, out *wire.DescribeQuorumResponsePartitionData) {
	if s.opts.Cluster != nil {
		status := s.opts.Cluster.Status()
		named := c.Version >= quorumDirectories
		// A change may be acknowledged just before the status reflects it, and the forwarding node uses this offset
		// to catch up.
		committed := max(status.HighWatermark, s.opts.Metadata.Image().End())
		out.LeaderID, out.LeaderEpoch, out.HighWatermark = int32(status.Leader), int32(status.Epoch), int64(committed)
		out.CurrentVoters, out.Observers = replicaStates(status.Voters, named && !isAlone(status)), replicaStates(status.Observers, named)
		return
	}
	end, now := int64(s.opts.Metadata.Image().End()), s.opts.Now().UnixMilli()
	out.LeaderID, out.LeaderEpoch, out.HighWatermark = int32(s.opts.Self), int32(s.opts.Metadata.Epoch()), end
	v := wire.Extend(&out.CurrentVoters)
	v.ReplicaID, v.LogEndOffset, v.LastFetchTimestamp, v.LastCaughtUpTimestamp = int32(s.opts.Self), end, now, now
}

// isAlone reports whether the quorum is a single node. In that case no listeners or directory ID are reported, as in
// Kafka.
func isAlone(s quorum.Status) bool { return len(s.Voters)+len(s.Observers) == 1 }

func replicaStates(members []quorum.Member, named bool) (out []wire.DescribeQuorumResponseReplicaState) {
	for _, m := range members {
		x := wire.Extend(&out)
		x.ReplicaID, x.LogEndOffset = int32(m.ID), int64(m.End)
		if named {
			x.ReplicaDirectoryID = m.Directory
		}
		x.LastFetchTimestamp, x.LastCaughtUpTimestamp = millisOf(m.LastFetch), millisOf(m.LastCaughtUp)
	}
	return out
}

// millisOf converts t to Unix milliseconds, or to -1 if t is zero.
func millisOf(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return t.UnixMilli()
}
