package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// Every node creates the internal topics of the streams groups that it coordinates, whether or not it is the controller,
// and reports a failure in a later heartbeat. The groups' lag is exported like that of consumer groups.
func TestStreamsGroupsCreateInternalTopicsOnEveryNode(t *testing.T) {
	withBrokerSettings(t, onEveryBroker("offsets.topic.num.partitions=6", "group.streams.initial.rebalance.delay.ms=0"), func(t *testing.T, c *Cluster) {
		w := c.addPlainWriter(t, 1, nil)
		w.putMany(t, 2)
		coordinators := map[int]bool{}
		for n := range 6 {
			group := fmt.Sprint("app", n)
			id := request[*wire.FindCoordinatorResponse](t, c, 0, &wire.FindCoordinatorRequest{CoordinatorKeys: []string{group}}).Coordinators[0].NodeID
			time.Sleep(time.Second)
			at := 0
			for c.idOf(at) != id {
				at++
			}
			coordinators[at] = true
			changelog := wire.StreamsGroupHeartbeatRequestTopicInfo{Name: group + "-log"}
			bad := wire.StreamsGroupHeartbeatRequestTopicInfo{Name: group + "-bad", ReplicationFactor: 9}
			none := []wire.StreamsGroupHeartbeatRequestTaskIDs{}
			q := &wire.StreamsGroupHeartbeatRequest{
				GroupID: group, MemberID: "a", RebalanceTimeoutMs: 60_000, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
				Topology: &wire.StreamsGroupHeartbeatRequestTopology{Subtopologies: []wire.StreamsGroupHeartbeatRequestSubtopology{
					{SubtopologyID: "0", SourceTopics: []string{w.topic}, StateChangelogTopics: []wire.StreamsGroupHeartbeatRequestTopicInfo{changelog, bad}},
				}},
			}
			member := conn.New(c.seeds[at], conn.Options{Dial: w.host.dial})
			defer member.Close()
			beat := func() *wire.StreamsGroupHeartbeatResponse {
				t.Helper()
				r, err := peers.As[*wire.StreamsGroupHeartbeatResponse](member.Do(t.Context(), q))
				must(t, err)
				q.MemberEpoch, q.Topology = r.MemberEpoch, nil
				time.Sleep(2 * time.Second)
				return r
			}
			beat()
			if status := fmt.Sprint(beat().Status); !strings.Contains(status, "missing: "+bad.Name+"; Creation failed: "+bad.Name+" (") {
				t.Errorf("%s has the status %s", group, status)
			}
			request[*wire.CreateTopicsResponse](t, c, 0, &wire.CreateTopicsRequest{
				TimeoutMs: 5000, Topics: []wire.CreateTopicsRequestCreatableTopic{{Name: bad.Name, NumPartitions: -1, ReplicationFactor: -1}},
			})
			time.Sleep(time.Second)
			r := beat()
			if len(r.Status) != 0 || len(r.ActiveTasks) != 1 {
				t.Errorf("%s: %+v", group, r)
			}
			commit := &wire.OffsetCommitRequest{GroupID: group, MemberID: "a", GenerationIDOrMemberEpoch: r.MemberEpoch, RetentionTimeMs: -1}
			topic := wire.Extend(&commit.Topics)
			topic.TopicID = w.id
			wire.Extend(&topic.Partitions)
			if e := request[*wire.OffsetCommitResponse](t, c, at, commit).Topics[0].Partitions[0].ErrorCode; e != 0 {
				t.Errorf("%s commits: %v", group, wire.ErrorCode(e))
			}
		}
		if lag := scrapeAll(t, c).sum("group_lag_records", `group="app`); lag != 6*2 {
			t.Errorf("six groups have a lag of %v records", lag)
		}
		if len(coordinators) < 2 {
			t.Errorf("only the nodes %v were coordinators", coordinators)
		}
	})
}
