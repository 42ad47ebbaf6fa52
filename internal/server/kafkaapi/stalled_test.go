package kafkaapi

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/serving"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// stallingNode leads the topic t and the group coordinator, which takes an hour to respond.
type stallingNode struct{ *node }

func newStallingNode(t *testing.T, options ...string) *stallingNode {
	n := &stallingNode{node: newNode(t, options...)}
	n.topic("t", 1)
	n.topic("__consumer_offsets", 1)
	n.replace(func(o *Options) {
		o.Groups = n.api.shardsOf(&slowCoordinator{wire.NewHeartbeatResponse(), time.Hour}, "__consumer_offsets")
	})
	return n
}

// stall lends the node an image in which node 2 leads everything, and which has further records.
func (n *stallingNode) stall(further ...metadata.Record) {
	own := n.Image()
	records := []metadata.Record{{Message: &wire.RegisterBrokerRecord{
		BrokerID: 2, EndPoints: []wire.RegisterBrokerRecordBrokerEndpoint{{Name: "NODES", Host: "internal"}, {Name: "PLAINTEXT", Host: "there"}},
	}}}
	own.Topics("", func(t *metadata.Topic) bool {
		m := wire.NewPartitionChangeRecord()
		m.TopicID, m.PartitionID, m.Leader, m.Isr, m.Replicas = t.ID, 0, 2, []int32{2}, []int32{1, 2}
		records = append(records, metadata.Record{Message: m})
		return true
	})
	tracker := metadata.NewTracker(own)
	if _, err := tracker.Apply(own.End(), append(records, further...)); err != nil {
		n.t.Fatal(err)
	}
	n.api.view.gate.Update(func(s *serving.State) { s.Outdated, s.Borrowed = true, tracker.Image() })
	n.server.Interrupt(time.Second, errors.New("stalled"))
}

func metadataOfT() *wire.MetadataRequest {
	return &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: new("t")}}}
}

func (c *client) isClosed() bool {
	_, err := c.conn.Read(make([]byte, 1))
	return err == io.EOF
}

func TestStalledNodeSendsClientsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newStallingNode(t)
		producer, member, blocked, idle := n.dial(), n.dial(), n.dial(), n.dial()
		write, heartbeat := produce("t", 0, acksAll, batch(t, record.BuilderOptions{}, "a")), &wire.HeartbeatRequest{GroupID: "g"}
		producer.write(write, 10)
		member.write(heartbeat, 4)
		synctest.Wait()
		n.slow.Store(int64(time.Minute))
		blocked.write(write, 10)
		synctest.Wait()
		go n.stall()

		for _, r := range []*wire.ProduceResponse{decode[*wire.ProduceResponse](t, producer.frame(), 10), roundTrip[*wire.ProduceResponse](producer, write, 10)} {
			p := r.Responses[0].PartitionResponses[0]
			if p.ErrorCode != int16(wire.NotLeaderOrFollower) || p.CurrentLeader.LeaderID != 2 || p.CurrentLeader.LeaderEpoch != 1 || r.NodeEndpoints[0].Host != "there" {
				t.Errorf("Produce: %+v", r)
			}
		}
		for _, r := range []*wire.HeartbeatResponse{decode[*wire.HeartbeatResponse](t, member.frame(), 4), roundTrip[*wire.HeartbeatResponse](member, heartbeat, 4)} {
			if r.ErrorCode != int16(wire.NotCoordinator) {
				t.Errorf("Heartbeat: %+v", r)
			}
		}
		if !blocked.isClosed() {
			t.Error("a connection whose handler is blocked stays open")
		}
		synctest.Wait()
		if r := roundTrip[*wire.MetadataResponse](idle, metadataOfT(), 9); r.Topics[0].Partitions[0].LeaderID != 2 {
			t.Errorf("Metadata: %+v", r)
		}
		if r := roundTrip[*wire.FindCoordinatorResponse](member, &wire.FindCoordinatorRequest{CoordinatorKey: "g"}, 3); r.Host != "there" {
			t.Errorf("FindCoordinator: %+v", r)
		}
		if r := roundTrip[*wire.DescribeLogDirsResponse](idle, wire.NewDescribeLogDirsRequest(), 3); r.ErrorCode != int16(wire.KafkaStorageError) {
			t.Errorf("DescribeLogDirs: %+v", r)
		}
		if r := roundTrip[*wire.ListGroupsResponse](idle, wire.NewListGroupsRequest(), 3); r.ErrorCode != 0 {
			t.Errorf("ListGroups after the shard has moved: %+v", r)
		}

		n.api.view.gate.Update(func(s *serving.State) { s.Borrowed = nil })
		if r := roundTrip[*wire.ListGroupsResponse](idle, wire.NewListGroupsRequest(), 3); r.ErrorCode != int16(wire.CoordinatorNotAvailable) {
			t.Errorf("ListGroups while the shard may be here: %+v", r)
		}
		if idle.write(metadataOfT(), 9); !idle.isClosed() {
			t.Error("a node that cannot borrow an image responds with its own")
		}
	})
}

func TestStalledNodeEnforcesNewACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newStallingNode(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
		n.stall(metadata.Record{Message: &wire.AccessControlEntryRecord{
			ID: model.UUID{1}, ResourceType: int8(acl.Topic), ResourceName: "t", PatternType: int8(acl.Literal),
			Principal: "User:other", Host: "*", Operation: int8(acl.Describe), PermissionType: int8(acl.Allow),
		}})
		if r := roundTrip[*wire.MetadataResponse](n.dial(), metadataOfT(), 9); r.Topics[0].ErrorCode != int16(wire.TopicAuthorizationFailed) {
			t.Errorf("Metadata: %+v", r)
		}
	})
}

// The node's replica belongs to the deleted topic, so it must not serve the new one.
func TestStalledNodeHidesRecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, id := newStallingNode(t), model.TopicID{7}
		n.stall(
			metadata.Record{Message: &wire.RemoveTopicRecord{TopicID: n.Image().Topic("t").ID}},
			metadata.Record{Message: &wire.TopicRecord{Name: "t", TopicID: id}},
			metadata.Record{Message: &wire.PartitionRecord{TopicID: id, Leader: 1, Replicas: []int32{1}, Isr: []int32{1}}},
		)
		r := roundTrip[*wire.ProduceResponse](n.dial(), produce("t", 0, 1, batch(t, record.BuilderOptions{}, "a")), 10)
		if r.Responses[0].PartitionResponses[0].ErrorCode != int16(wire.NotLeaderOrFollower) {
			t.Errorf("Produce: %+v", r)
		}
	})
}
