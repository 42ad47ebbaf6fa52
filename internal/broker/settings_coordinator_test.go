package broker

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// The key types of FindCoordinator.
const (
	groupCoordinator = 0
	txnCoordinator   = 1
)

// awaitCoordinator waits until there is a coordinator.
func (w *fixture) awaitCoordinator(kind int8, key string) {
	w.t.Helper()
	for range 10 {
		req := wire.NewFindCoordinatorRequest()
		req.KeyType, req.CoordinatorKeys = kind, []string{key}
		if roundTrip[*wire.FindCoordinatorResponse](w.mainClient(), req).Coordinators[0].ErrorCode == 0 {
			time.Sleep(time.Second) // Let the coordinator load.
			return
		}
		time.Sleep(time.Second)
	}
	w.t.Fatalf("no coordinator for %s", key)
}

// joinGroup joins group g with the classic protocol, on a new connection.
func (w *fixture) joinGroup(session time.Duration) *wire.JoinGroupResponse {
	w.t.Helper()
	w.awaitCoordinator(groupCoordinator, "g")
	c := w.dial()
	req := wire.NewJoinGroupRequest()
	req.GroupID, req.ProtocolType, req.SessionTimeoutMs, req.RebalanceTimeoutMs = "g", "consumer", int32(session.Milliseconds()), 60_000
	subscription := []byte{0, 0, 0, 0, 0, 1, 0, 1, 't', 255, 255, 255, 255} // A consumer subscription to topic t.
	req.Protocols = []wire.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}}
	r := roundTrip[*wire.JoinGroupResponse](c, req)
	if r.ErrorCode == int16(wire.MemberIDRequired) {
		req.MemberID = r.MemberID
		r = roundTrip[*wire.JoinGroupResponse](c, req)
	}
	return r
}

// createAndCommit creates topic t and commits offset 5 of its partition 0 for group g.
func (w *fixture) createAndCommit(metadata string) int16 {
	w.t.Helper()
	w.createTopic("t")
	w.awaitCoordinator(groupCoordinator, "g")
	return w.commitOffset(metadata)
}

func (w *fixture) commitOffset(metadata string) int16 {
	w.t.Helper()
	req := wire.NewOffsetCommitRequest()
	req.GroupID = "g"
	req.Topics = []wire.OffsetCommitRequestTopic{{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: 5, CommittedMetadata: &metadata}}}}
	return roundTripVersion[*wire.OffsetCommitResponse](w.mainClient(), req, 9).Topics[0].Partitions[0].ErrorCode
}

func (w *fixture) committedOffset() int64 {
	w.t.Helper()
	req := wire.NewOffsetFetchRequest()
	req.Groups = []wire.OffsetFetchRequestGroup{{GroupID: "g", Topics: []wire.OffsetFetchRequestTopics{{Name: "t", PartitionIndexes: []int32{0}}}}}
	return roundTripVersion[*wire.OffsetFetchResponse](w.mainClient(), req, 9).Groups[0].Topics[0].Partitions[0].CommittedOffset
}

func TestOffsetSettings(t *testing.T) {
	//test:norace
	checkBrokerSetting(t, "offset.metadata.max.bytes=5", 0, int16(wire.OffsetMetadataTooLarge), func(w *fixture) int16 { return w.createAndCommit("longer") })
	later := func(w *fixture) int64 {
		w.createAndCommit("")
		time.Sleep(25 * time.Minute)
		return w.committedOffset()
	}
	checkBrokerSetting(t, "offsets.retention.minutes=5", 5, -1, later)
	checkBrokerSetting(t, "offsets.retention.check.interval.ms=3600000", -1, 5, later, "offsets.retention.minutes=5")
	checkBrokerSetting(t, "offsets.topic.compression.codec=1", record.None, record.Gzip, func(w *fixture) (codec record.Codec) {
		w.createAndCommit("")
		for i := range w.b.quorum.Image().Topic("__consumer_offsets").Partitions {
			w.partition("__consumer_offsets", int32(i)).Log().Scan(0, func(b record.Batch) error { codec = b.Codec(); return nil })
		}
		return codec
	})
}

// An offset commit on a hanging disk fails after offsets.commit.timeout.ms.
func TestCommitTimeoutSettings(t *testing.T) {
	//test:norace
	checkBrokerSetting(t, "offsets.commit.timeout.ms=20000", 5*time.Second, 20*time.Second, func(w *fixture) time.Duration {
		w.createAndCommit("")
		hangs := make(chan struct{})
		defer close(hangs)
		w.mu.Lock()
		w.mu.hook = func(o vfs.Op) error {
			if o.Matches(vfs.OpSync, "barnabas-journal-*") {
				<-hangs
			}
			return nil
		}
		w.mu.Unlock()
		began := time.Now()
		if code := w.commitOffset(""); code != int16(wire.CoordinatorNotAvailable) {
			t.Errorf("error %d", code)
		}
		return time.Since(began)
	})
}

func TestClassicGroupSettings(t *testing.T) {
	//test:norace
	checkBrokerSetting(t, "group.initial.rebalance.delay.ms=20000", 3*time.Second, 20*time.Second, func(w *fixture) time.Duration {
		w.awaitCoordinator(groupCoordinator, "g")
		began := time.Now().Add(time.Second)
		w.joinGroup(10 * time.Second)
		return time.Since(began)
	})
	joins := func(session time.Duration) func(w *fixture) int16 {
		return func(w *fixture) int16 { return w.joinGroup(session).ErrorCode }
	}
	checkBrokerSetting(t, "group.min.session.timeout.ms=60000", 0, int16(wire.InvalidSessionTimeout), joins(30*time.Second))
	checkBrokerSetting(t, "group.max.session.timeout.ms=20000", 0, int16(wire.InvalidSessionTimeout), joins(30*time.Second))
	checkBrokerSetting(t, "group.max.size=1", 0, int16(wire.GroupMaxSizeReached), func(w *fixture) int16 {
		w.awaitCoordinator(groupCoordinator, "g")
		go w.joinGroup(30 * time.Second)
		time.Sleep(2 * time.Second)
		return w.joinGroup(30 * time.Second).ErrorCode
	})
}

// joiningHeartbeat returns the first heartbeat of a consumer that joins group g.
func joiningHeartbeat(member string) *wire.ConsumerGroupHeartbeatRequest {
	req := wire.NewConsumerGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.RebalanceTimeoutMs = "g", member, 60_000
	req.SubscribedTopicNames, req.TopicPartitions = []string{"t"}, []wire.ConsumerGroupHeartbeatRequestTopicPartitions{}
	return req
}

func (w *fixture) sendHeartbeat(req *wire.ConsumerGroupHeartbeatRequest) *wire.ConsumerGroupHeartbeatResponse {
	w.t.Helper()
	w.awaitCoordinator(groupCoordinator, "g")
	return roundTrip[*wire.ConsumerGroupHeartbeatResponse](w.mainClient(), req)
}

// setGroupConfig sets a config of group g and returns the error code.
func (w *fixture) setGroupConfig(key, value string) int16 {
	w.t.Helper()
	req := wire.NewIncrementalAlterConfigsRequest()
	req.Resources = []wire.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: 32, ResourceName: "g", Configs: []wire.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &value}},
	}}
	return roundTrip[*wire.IncrementalAlterConfigsResponse](w.mainClient(), req).Responses[0].ErrorCode
}

// Two member ids.
const memberOne, memberTwo = "AAAAAAAAAAAAAAAAAAAAAQ", "AAAAAAAAAAAAAAAAAAAAAg"

func (w *fixture) describeGroup() wire.ConsumerGroupDescribeResponseDescribedGroup {
	w.t.Helper()
	req := wire.NewConsumerGroupDescribeRequest()
	req.GroupIDs = []string{"g"}
	return roundTrip[*wire.ConsumerGroupDescribeResponse](w.mainClient(), req).Groups[0]
}

// membersAfter returns a function that counts a group's members after its only member has been silent for d.
func membersAfter(d time.Duration) func(w *fixture) int {
	return func(w *fixture) int {
		w.sendHeartbeat(joiningHeartbeat(memberOne))
		time.Sleep(d)
		return len(w.describeGroup().Members)
	}
}

// assignedSoon reports whether the group computes a new assignment within a few seconds after a second member joins.
func assignedSoon(w *fixture) bool {
	w.createTopic("t")
	w.sendHeartbeat(joiningHeartbeat(memberOne))
	w.sendHeartbeat(joiningHeartbeat(memberTwo))
	time.Sleep(5 * time.Second)
	again := joiningHeartbeat(memberTwo)
	again.MemberEpoch = 2
	w.sendHeartbeat(again)
	g := w.describeGroup()
	return g.GroupEpoch == g.AssignmentEpoch
}

func TestConsumerGroupSettings(t *testing.T) {
	//test:norace
	checkBrokerSetting(t, "group.coordinator.rebalance.protocols=classic", 0, int16(wire.UnsupportedVersion), func(w *fixture) int16 {
		return w.sendHeartbeat(joiningHeartbeat(memberOne)).ErrorCode
	})
	checkBrokerSetting(t, "group.consumer.max.size=1", 0, int16(wire.GroupMaxSizeReached), func(w *fixture) int16 {
		w.sendHeartbeat(joiningHeartbeat(memberOne))
		return w.sendHeartbeat(joiningHeartbeat(memberTwo)).ErrorCode
	})
	checkBrokerSetting(t, "group.consumer.heartbeat.interval.ms=7000", 5000, 7000, func(w *fixture) int32 {
		return w.sendHeartbeat(joiningHeartbeat(memberOne)).HeartbeatIntervalMs
	})
	checkBrokerSetting(t, "group.consumer.session.timeout.ms=50000", 0, 1, membersAfter(47*time.Second))
	checkBrokerSetting(t, "group.consumer.assignors=range", 0, int16(wire.UnsupportedAssignor), func(w *fixture) int16 {
		req := joiningHeartbeat(memberOne)
		uniform := "uniform"
		req.ServerAssignor = &uniform
		return w.sendHeartbeat(req).ErrorCode
	})
	checkBrokerSetting(t, "group.consumer.migration.policy=disabled", 0, int16(wire.GroupIDNotFound), func(w *fixture) int16 {
		w.createTopic("t")
		w.joinGroup(30 * time.Second)
		return w.sendHeartbeat(joiningHeartbeat(memberOne)).ErrorCode
	})
	checkBrokerSetting(t, "group.consumer.assignment.interval.ms=15000", true, false, assignedSoon)
	checkBrokerSetting(t, "group.consumer.regex.refresh.interval.ms=20000", false, true, func(w *fixture) bool {
		w.createTopic("t")
		req := joiningHeartbeat(memberOne)
		any := "t.*"
		req.SubscribedTopicNames, req.SubscribedTopicRegex = nil, &any
		written := func() (n int) {
			for i := range w.b.quorum.Image().Topic("__consumer_offsets").Partitions {
				n += int(w.partition("__consumer_offsets", int32(i)).Log().End())
			}
			return n
		}
		var at int
		for i := range 60 {
			req.MemberEpoch = w.sendHeartbeat(req).MemberEpoch
			time.Sleep(4 * time.Second)
			if i == 5 {
				at = written() // By now the member has joined and has its assignment.
			}
		}
		return written() > at
	})
	bound := func(key, value string) func(w *fixture) int16 {
		return func(w *fixture) int16 { return w.setGroupConfig(key, value) }
	}
	bad := int16(wire.InvalidConfig)
	checkBrokerSetting(t, "group.consumer.min.session.timeout.ms=40000", bad, 0, bound("consumer.session.timeout.ms", "44000"))
	checkBrokerSetting(t, "group.consumer.max.session.timeout.ms=90000", bad, 0, bound("consumer.session.timeout.ms", "80000"))
	checkBrokerSetting(t, "group.consumer.min.heartbeat.interval.ms=3000", bad, 0, bound("consumer.heartbeat.interval.ms", "4000"))
	checkBrokerSetting(t, "group.consumer.max.heartbeat.interval.ms=30000", bad, 0, bound("consumer.heartbeat.interval.ms", "20000"))
	checkBrokerSetting(t, "group.consumer.min.assignment.interval.ms=500", 0, bad, bound("consumer.assignment.interval.ms", "400"))
	checkBrokerSetting(t, "group.consumer.max.assignment.interval.ms=30000", bad, 0, bound("consumer.assignment.interval.ms", "20000"))
}

// A group's own config applies to it, and overrides the broker setting.
func TestPerGroupSettings(t *testing.T) {
	//test:norace
	own := func(w *fixture, key, value string) {
		w.t.Helper()
		if code := w.setGroupConfig(key, value); code != 0 {
			w.t.Fatalf("%s=%s: error %d", key, value, code)
		}
	}
	withBroker(t, []string{"group.consumer.heartbeat.interval.ms=6000"}, func(w *fixture) {
		own(w, "consumer.heartbeat.interval.ms", " 7000 ") // The value is stored untrimmed, as in Kafka.
		if got := w.sendHeartbeat(joiningHeartbeat(memberOne)).HeartbeatIntervalMs; got != 7000 {
			t.Errorf("heartbeats each %d ms", got)
		}
	})
	withBroker(t, nil, func(w *fixture) {
		own(w, "consumer.session.timeout.ms", "50000")
		if n := membersAfter(47 * time.Second)(w); n != 1 {
			t.Errorf("%d members", n)
		}
	})
	withBroker(t, nil, func(w *fixture) {
		own(w, "consumer.assignment.interval.ms", "15000")
		if assignedSoon(w) {
			t.Error("assigned too soon")
		}
	})
}

// initProducer obtains a producer id for transactional id x.
func (w *fixture) initProducer(timeout time.Duration) (record.Producer, int16) {
	w.t.Helper()
	w.awaitCoordinator(txnCoordinator, "x")
	req := wire.NewInitProducerIDRequest()
	id := "x"
	req.TransactionalID, req.TransactionTimeoutMs = &id, int32(timeout.Milliseconds())
	for range 10 {
		r := roundTripVersion[*wire.InitProducerIDResponse](w.mainClient(), req, 5)
		if r.ErrorCode != int16(wire.ConcurrentTransactions) && r.ErrorCode != int16(wire.CoordinatorLoadInProgress) {
			return record.Producer{ID: model.ProducerID(r.ProducerID), Epoch: r.ProducerEpoch}, r.ErrorCode
		}
		time.Sleep(time.Second)
	}
	w.t.Fatal("no producer id")
	return record.Producer{}, 0
}

func (w *fixture) addPartitionToTxn(p record.Producer) int16 {
	w.t.Helper()
	req := wire.NewAddPartitionsToTxnRequest()
	req.V3AndBelowTransactionalID, req.V3AndBelowProducerID, req.V3AndBelowProducerEpoch = "x", int64(p.ID), p.Epoch
	req.V3AndBelowTopics = []wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: "t", Partitions: []int32{0}}}
	return roundTripVersion[*wire.AddPartitionsToTxnResponse](w.mainClient(), req, 3).ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode
}

func (w *fixture) describeTxn() wire.DescribeTransactionsResponseTransactionState {
	w.t.Helper()
	req := wire.NewDescribeTransactionsRequest()
	req.TransactionalIDs = []string{"x"}
	return roundTrip[*wire.DescribeTransactionsResponse](w.mainClient(), req).TransactionStates[0]
}

func TestTransactionSettings(t *testing.T) {
	//test:norace
	checkBrokerSetting(t, "transaction.max.timeout.ms=5000", 0, int16(wire.InvalidTransactionTimeout), func(w *fixture) int16 {
		_, code := w.initProducer(10 * time.Second)
		return code
	})
	after := func(d time.Duration) func(w *fixture) int16 {
		return func(w *fixture) int16 {
			w.initProducer(10 * time.Second)
			time.Sleep(d)
			return w.describeTxn().ErrorCode
		}
	}
	gone := int16(wire.TransactionalIDNotFound)
	checkBrokerSetting(t, "transactional.id.expiration.ms=60000", 0, gone, after(time.Hour+5*time.Minute))
	checkBrokerSetting(t, "transaction.remove.expired.transaction.cleanup.interval.ms=36000000", gone, 0, after(time.Hour+5*time.Minute), "transactional.id.expiration.ms=60000")
	checkBrokerSetting(t, "transaction.abort.timed.out.transaction.cleanup.interval.ms=600000", "CompleteAbort", "Ongoing", func(w *fixture) string {
		w.createTopic("t")
		time.Sleep(time.Minute) // Wait for the first timeout check.
		p, _ := w.initProducer(10 * time.Second)
		if code := w.addPartitionToTxn(p); code != 0 {
			t.Errorf("AddPartitionsToTxn: error %d", code)
		}
		time.Sleep(time.Minute)
		return w.describeTxn().TransactionState
	})
	checkBrokerSetting(t, "transaction.partition.verification.enable=false", int16(wire.InvalidTxnState), 0, func(w *fixture) int16 {
		w.createTopic("t")
		p, _ := w.initProducer(10 * time.Second)
		b := w.batch(record.BuilderOptions{Producer: &p, Transactional: true}, "x")
		req := produceRequest("t", b)
		id := "x"
		req.TransactionalID = &id
		return roundTripVersion[*wire.ProduceResponse](w.mainClient(), req, 9).Responses[0].PartitionResponses[0].ErrorCode
	})
}

// At the coordinator memory limit, new groups are rejected.
func TestCoordinatorMemory(t *testing.T) {
	checkBrokerSetting(t, "coordinator.memory.max.bytes=1300", [2]int16{}, [2]int16{0, int16(wire.InvalidCommitOffsetSize)}, func(w *fixture) (codes [2]int16) {
		codes[0] = w.createAndCommit("")
		req := wire.NewOffsetCommitRequest()
		req.GroupID = "another"
		req.Topics = []wire.OffsetCommitRequestTopic{{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: 5}}}}
		codes[1] = roundTripVersion[*wire.OffsetCommitResponse](w.mainClient(), req, 9).Topics[0].Partitions[0].ErrorCode
		return codes
	})
}
