package metrics

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/server/kafkaapi"
)

func activityMetrics() []metric {
	topic := []string{"topic"}
	return []metric{
		{"topic_produced_bytes_total", counter, "Bytes that producers appended to a topic on this node. Use it to find the topic behind a rise " +
			"in traffic. Beyond 2000 topics, further ones share the label (other).", topic},
		{"topic_produced_records_total", counter, "Records that producers appended to a topic on this node. If it stops rising, check them.", topic},
		{"topic_consumed_bytes_total", counter, "Bytes of a topic that this node sent to consumers. Far more than the produced bytes times the " +
			"number of groups means that a client keeps re-reading it.", topic},
		{"replication_sent_bytes_total", counter, "Bytes sent to followers. If a reassignment saturates the network, throttle it.", nil},
		{"replication_received_bytes_total", counter, "Bytes that this node fetched as a follower. Compare the rate with its disk throughput.", nil},
		{"replication_max_lag_records", gauge, "The most committed records that one of this node's followers lacked at its last fetch. If it " +
			"does not fall, raise num.replica.fetchers or the replication throttle.", nil},
		{"replication_isr_shrinks_total", counter, "Times that the ISR shrank in a partition that this node leads. If it rises while all brokers " +
			"are up, the active controller's log names the slow one.", nil},
		{"replication_isr_expands_total", counter, "Times that the ISR grew in a partition that this node leads. It should follow the shrinks.", nil},
		{"replication_failed_isr_updates_total", counter, "ISR changes that the controller did not accept. If it " +
			"keeps rising, this node has stale metadata: check its link to the controller.", nil},
		{"coordinator_loads_total", counter, "Partitions of the internal topics that a coordinator has loaded. It rises when " +
			"coordinators move.", []string{"coordinator"}},
		{"coordinator_load_seconds_total", counter, "Time spent in those loads, during which clients wait. If a load takes seconds, " +
			"check that the topic is being compacted.", []string{"coordinator"}},
		{"metadata_leader_elections_total", counter, "Partition leaders that this node elected as the active controller. Its log has the reasons.", nil},
		{"metadata_unclean_elections_total", counter, "Unclean elections by this node as the active controller. Committed records may be lost: " +
			"its log names the partitions.", nil},
		{"metadata_commit_seconds", secondsHistogram, "Time from appending a metadata change until a majority of voters has synced it. If it is " +
			"long, failovers are slow too: check the voters' disks and links.", nil},
		{"group_rebalances_total", counter, "Rebalances of the groups that this node coordinates. If it keeps rising, the log names the groups " +
			"and the reasons.", nil},
		{"group_expired_members_total", counter, "Members removed from a group after a timeout. The log names them: look for crashed or slow " +
			"consumers.", nil},
		{"groups", gauge, "Groups that this node coordinates, by protocol and state. A group that stays in a rebalance waits for a slow " +
			"member.", []string{"protocol", "state"}},
	}
}

func (c *scrape) collectActivity(s sink) {
	api := c.API.Stats()
	api.Topics(func(name string, t *kafkaapi.TopicTraffic) {
		s.counter("topic_produced_bytes_total", t.ProducedBytes.Load(), name)
		s.counter("topic_produced_records_total", t.ProducedRecords.Load(), name)
		s.counter("topic_consumed_bytes_total", t.ConsumedBytes.Load(), name)
	})
	s.counter("replication_sent_bytes_total", api.ReplicatedBytes.Load())
	s.counter("replication_received_bytes_total", c.Replicas.ReceivedBytes())
	s.counter("replication_isr_shrinks_total", c.Partitions.ISRShrinks.Load())
	s.counter("replication_isr_expands_total", c.Partitions.ISRExpands.Load())
	s.counter("replication_failed_isr_updates_total", c.Replicas.FailedISRChanges())
	host := c.Coordinators
	for name, r := range map[string]*coordinator.Runtime{"group": host.Groups, "transaction": host.Transactions, "share": host.Shares} {
		s.counter("coordinator_loads_total", r.Stats().Loads.Load(), name)
		s.send("coordinator_load_seconds_total", time.Duration(r.Stats().LoadNanos.Load()).Seconds(), name)
	}
	s.counter("metadata_leader_elections_total", c.Partitions.Elections.Load())
	s.counter("metadata_unclean_elections_total", c.Partitions.UncleanElections.Load())
	s.histogram("metadata_commit_seconds", c.Quorum.CommitTimes())
	s.counter("group_rebalances_total", c.Coordinators.GroupEvents.Rebalances.Load())
	s.counter("group_expired_members_total", c.Coordinators.GroupEvents.ExpiredMembers.Load())
}

func collectGroupStates(s sink, summaries []*group.Summary) {
	counts := map[[2]string]int64{}
	for _, state := range []string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"} {
		counts[[2]string{"classic", state}] = 0 // Kafka's dashboards expect these series to exist.
	}
	for _, summary := range summaries {
		for g, n := range summary.Counts {
			counts[[2]string{g.Type, g.State}] += n
		}
	}
	for labels, n := range counts {
		s.gauge("groups", n, labels[:]...)
	}
}
