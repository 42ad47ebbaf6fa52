//go:build integration

package mixed

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// One share group works through all eight placements of its three parts on a Kafka node and a Barnabas node. Each
// step moves one part, so each kind of node continues from state that the other has written.
func TestShareGroupOnBothKindsOfNode(t *testing.T) {
	ports, dir := node.FreePorts(t, 2), t.TempDir()
	common := []string{
		"controller.listener.names=CONTROLLER", "offsets.topic.num.partitions=1", "offsets.topic.replication.factor=2",
		"share.coordinator.state.topic.num.partitions=1", "share.coordinator.state.topic.replication.factor=2", "share.coordinator.state.topic.min.isr=1",
		"share.coordinator.snapshot.update.records.per.snapshot=3", "group.share.min.heartbeat.interval.ms=300", "group.share.heartbeat.interval.ms=300",
		"group.share.min.record.lock.duration.ms=5000", "group.share.record.lock.duration.ms=5000",
	}
	k := startKafka(t, dir, ports[0], kafka.Properties(dir, ports[0], ports[1], common...))
	defer k.Stop()
	ours := node.Start(t, append(common, fmt.Sprint("node.id=", joiningNode), "process.roles=broker",
		fmt.Sprintf("controller.quorum.bootstrap.servers=127.0.0.1:%d", ports[1]))...)
	defer ours.Stop()
	awaitNodes(t, []string{ours.Addr}, 2)

	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
	defer cancel()
	q := newQueue(ctx, t, ours.Addr)
	q.work()
	parts := []string{"jobs", "__share_group_state", "__consumer_offsets"}
	leaders := []int32{1, 1, 1}
	for _, part := range parts {
		q.lead(part, 1)
	}
	q.lead("dlq.jobs", joiningNode)
	q.work()
	for _, moved := range []int{0, 1, 0, 2, 0, 1, 0, 2} {
		leaders[moved] = 1 + joiningNode - leaders[moved]
		t.Logf("%v are led by %v", parts, leaders)
		q.lead(parts[moved], leaders[moved])
		if moved == 0 { // Dead letters always go to the other kind of node.
			q.lead("dlq.jobs", 1+joiningNode-leaders[0])
		}
		q.work()
	}
}

// queue is a share group named jobs on a topic of that name. The value of each record is its offset.
type queue struct {
	t        *testing.T
	ctx      context.Context
	seed     string
	client   *kgo.Client
	admin    *kadm.Client
	produced int
	finished map[int]bool
}

func newQueue(ctx context.Context, t *testing.T, seed string) *queue {
	q := &queue{t: t, ctx: ctx, seed: seed, finished: map[int]bool{}}
	q.client = q.newClient()
	t.Cleanup(q.client.Close)
	q.admin = kadm.NewClient(q.client)
	for topic, configs := range map[string]map[string]*string{"jobs": nil, "dlq.jobs": {"errors.deadletterqueue.group.enable": new("true")}} {
		q.until("create "+topic, func() error { // A node may still be fenced.
			_, err := q.admin.CreateTopic(ctx, 1, 2, configs, topic)
			return err
		})
	}
	r, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "jobs", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")}, {Name: "errors.deadletterqueue.topic.name", Value: new("dlq.jobs")},
		},
	}}}).RequestWith(ctx, q.client)
	q.must(err)
	q.must(kerr.ErrorForCode(r.Resources[0].ErrorCode))
	return q
}

func (q *queue) must(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *queue) until(what string, try func() error) {
	q.t.Helper()
	for last := try(); last != nil; time.Sleep(50 * time.Millisecond) {
		err := try()
		if q.ctx.Err() != nil {
			q.t.Fatalf("%s: %v", what, last)
		}
		last = err
	}
}

func (q *queue) newClient(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(q.seed), kgo.MetadataMinAge(50*time.Millisecond))...)
	q.must(err)
	return c
}

// lead moves the leadership of a topic's partition, and waits until both nodes know of it.
func (q *queue) lead(topic string, leader int32) {
	q.until("move "+topic, func() error {
		var replicas kadm.AlterPartitionAssignmentsReq
		replicas.Assign(topic, 0, []int32{leader, 1 + joiningNode - leader})
		if _, err := q.admin.AlterPartitionAssignments(q.ctx, replicas); err != nil {
			return err
		}
		if _, err := q.admin.ElectLeaders(q.ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}}); err != nil {
			return err
		}
		for _, id := range []int{1, joiningNode} {
			m, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(q.ctx, q.client.Broker(id))
			if err != nil || len(m.Topics[0].Partitions) == 0 || m.Topics[0].Partitions[0].Leader != leader {
				return fmt.Errorf("node %d has %+v, %v", id, m, err)
			}
		}
		return nil
	})
}

// work adds ten records and consumes with a new member. The member rejects one record, and leaves one for the next
// member, so that the state always has a gap and a delivery count.
func (q *queue) work() {
	for range 10 {
		q.must(q.client.ProduceSync(q.ctx, &kgo.Record{Topic: "jobs", Value: []byte(strconv.Itoa(q.produced))}).FirstErr())
		q.produced++
	}
	var failures sync.Map
	c := q.newClient(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if !results.Ok() {
				failures.Store(results.Error().Error(), true)
			}
		}))
	left := q.produced - 8
	for len(q.finished) < q.produced-1 {
		records := c.PollFetches(q.ctx).Records()
		if q.ctx.Err() != nil {
			q.t.Fatalf("%d of %d records were acknowledged", len(q.finished), q.produced)
		}
		records = slices.DeleteFunc(records, func(r *kgo.Record) bool {
			switch n := int(r.Offset); {
			case q.finished[n] || string(r.Value) != strconv.Itoa(n):
				q.t.Fatalf("offset %d was delivered with the value %s; acknowledged before: %v", n, r.Value, q.finished[n])
			case n == left-10 && r.DeliveryCount() < 2:
				q.t.Errorf("offset %d has lost its delivery count", n)
			case n == left:
				r.Ack(kgo.AckRelease)
				return true
			case n%10 == 7:
				r.Ack(kgo.AckReject)
			}
			return false
		})
		c.MarkAcks(kgo.AckAccept)
		q.must(c.FlushAcks(q.ctx))
		for _, r := range records {
			q.finished[int(r.Offset)] = true
		}
		for failure := range failures.Range {
			q.t.Fatalf("an acknowledgement failed: %s", failure)
		}
	}
	q.until("the lag and the dead letters", q.checkSettled)
	c.Close()
}

func (q *queue) checkSettled() error {
	r, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "jobs"}}}).RequestWith(q.ctx, q.client)
	if err != nil || len(r.Groups[0].Topics) == 0 || r.Groups[0].Topics[0].Partitions[0].Lag != 1 {
		return fmt.Errorf("the group has %+v, %v", r, err)
	}
	ends, err := q.admin.ListEndOffsets(q.ctx, "dlq.jobs")
	if got := ends["dlq.jobs"][0].Offset; err != nil || got < int64(q.produced/10) {
		return fmt.Errorf("%d dead letters, %v", got, err)
	}
	return nil
}
