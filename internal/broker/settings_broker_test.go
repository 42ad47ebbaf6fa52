package broker

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// checkBrokerSetting checks the effect of option, a key=value broker setting. f must return the value unset without
// the option, and the value set with it. The option is tested as a static setting and, if Kafka allows that, as a
// dynamic one.
func checkBrokerSetting[T comparable](t *testing.T, option string, unset, set T, f func(w *fixture) T, with ...string) {
	t.Helper()
	name, _, _ := strings.Cut(option, "=")
	run := func(how string, options []string, change func(w *fixture), want T) {
		t.Helper()
		withBroker(t, append(options, with...), func(w *fixture) {
			change(w)
			if got := f(w); got != want {
				t.Errorf("%s: %v, want %v", how, got, want)
			}
		})
	}
	nothing := func(*fixture) {}
	run("without "+name, nil, nothing, unset)
	run("with "+option, []string{option}, nothing, set)
	k, _ := config.LookupBrokerKey(name)
	update := k.Update
	if strings.HasPrefix(name, "listener.name.") { // Per-listener connection limits.
		update = config.ClusterWide
	}
	switch update {
	case config.ClusterWide:
		if byDefault := name + "=" + k.Default; k.HasDefault {
			run("cluster default "+option+", per-broker "+byDefault, nil, func(w *fixture) { w.setClusterConfig(option); w.setBrokerConfig("1", byDefault) }, unset)
			run("with "+option+", cluster default "+byDefault, []string{option}, func(w *fixture) { w.setClusterConfig(byDefault) }, unset)
		}
		run("cluster default "+option, nil, func(w *fixture) { w.setClusterConfig(option) }, set)
		fallthrough
	case config.PerBroker:
		run("per-broker "+option, nil, func(w *fixture) { w.setBrokerConfig("1", option) }, set)
		run("deleted "+name, nil, func(w *fixture) { w.setBrokerConfig("1", option); w.setBrokerConfig("1", name) }, unset)
	}
}

// sendPartialFrame sends a frame's size and its first bytes. It returns false if the connection is closed.
func (c *client) sendPartialFrame(size, bytes int) bool {
	frame := binary.BigEndian.AppendUint32(nil, uint32(size))
	_, err := c.conn.Write(append(frame, make([]byte, bytes)...))
	return err == nil
}

func TestRequestSettings(t *testing.T) {
	//test:norace
	checkBrokerSetting(t, "socket.request.max.bytes=2000", true, false, func(w *fixture) bool {
		c := w.dial()
		if c.sendPartialFrame(3000, 0) {
			time.Sleep(time.Second)
		}
		return c.sendPartialFrame(0, 1000) // This succeeds only if the broker is still reading the frame.
	})
	checkBrokerSetting(t, "fetch.max.bytes=1024", true, false, func(w *fixture) bool {
		for _, topic := range []string{"x", "y"} {
			w.createTopic(topic)
			w.produceValues(topic, strings.Repeat("x", 5000))
		}
		r := w.fetchAll("x", "y").Responses
		return len(r[0].Partitions[0].Records) > 0 && len(r[1].Partitions[0].Records) > 0
	})
	checkBrokerSetting(t, "queued.max.request.bytes=1000000", true, false, func(w *fixture) bool {
		w.createTopic("t")
		for range 2 { // One request may exceed the limit, because otherwise all requests could wait for each other.
			w.dial().sendPartialFrame(600_000, 500_000) // The rest of the frame is never sent.
		}
		b := w.batch(record.BuilderOptions{}, strings.Repeat("x", 600_000))
		responded := make(chan bool)
		c := w.dial()
		go func() {
			c.conn.SetDeadline(time.Now().Add(time.Second))
			responded <- c.send(produceRequest("t", b), 9) && c.readFrame() != nil
		}()
		return <-responded
	}, "socket.request.max.bytes=1000000")
	checkBrokerSetting(t, "max.request.partition.size.limit=2", 5, 2, func(w *fixture) int {
		w.createPartitionedTopic("t", 5)
		req := wire.NewDescribeTopicPartitionsRequest()
		req.Topics = []wire.DescribeTopicPartitionsRequestTopicRequest{{Name: "t"}}
		return len(roundTrip[*wire.DescribeTopicPartitionsResponse](w.mainClient(), req).Topics[0].Partitions)
	})
	checkBrokerSetting(t, "max.incremental.fetch.session.cache.slots=0", true, false, func(w *fixture) bool {
		req := wire.NewFetchRequest()
		req.SessionEpoch = 0
		w.createTopic("t")
		req.Topics = []wire.FetchRequestFetchTopic{{Topic: "t", Partitions: []wire.FetchRequestFetchPartition{{}}}}
		return roundTripVersion[*wire.FetchResponse](w.mainClient(), req, 12).SessionID != 0
	})
}

func TestTopicCreationSettings(t *testing.T) {
	//test:norace
	metadata := func(w *fixture) wire.MetadataResponseTopic {
		name := "auto-created"
		req := wire.NewMetadataRequest()
		req.Topics = []wire.MetadataRequestTopic{{Name: &name}}
		roundTrip[*wire.MetadataResponse](w.mainClient(), req)
		req.AllowAutoTopicCreation = false
		return roundTrip[*wire.MetadataResponse](w.mainClient(), req).Topics[0]
	}
	checkBrokerSetting(t, "auto.create.topics.enable=false", 0, int16(wire.UnknownTopicOrPartition), func(w *fixture) int16 { return metadata(w).ErrorCode })
	checkBrokerSetting(t, "num.partitions=3", 1, 3, func(w *fixture) int { return len(metadata(w).Partitions) })
	checkBrokerSetting(t, "default.replication.factor=2", 0, int16(wire.InvalidReplicationFactor), func(w *fixture) int16 {
		req := wire.NewCreateTopicsRequest()
		req.Topics = []wire.CreateTopicsRequestCreatableTopic{{Name: "t", NumPartitions: 1, ReplicationFactor: -1}}
		return roundTrip[*wire.CreateTopicsResponse](w.mainClient(), req).Topics[0].ErrorCode
	})
	// As in Kafka, clients do not get the reason for a failed automatic creation. The log has it.
	checkBrokerSetting(t, "default.replication.factor=2", false, true, func(w *fixture) bool {
		metadata(w)
		w.stop()
		logged := strings.Contains(w.log.String(), "auto-created: Unable to replicate the partition 2 time(s)")
		w.start()
		return logged
	})
	checkBrokerSetting(t, "delete.topic.enable=false", 0, int16(wire.TopicDeletionDisabled), func(w *fixture) int16 {
		w.createTopic("t")
		name := "t"
		req := wire.NewDeleteTopicsRequest()
		req.TimeoutMs = 1000
		req.Topics = []wire.DeleteTopicsRequestDeleteTopicState{{Name: &name}}
		return roundTrip[*wire.DeleteTopicsResponse](w.mainClient(), req).Responses[0].ErrorCode
	})
}

func TestProducerSettings(t *testing.T) {
	//test:norace
	known := func(d time.Duration) func(w *fixture) int {
		return func(w *fixture) int {
			w.createTopic("t")
			w.produce("t", w.batch(record.BuilderOptions{Producer: &record.Producer{ID: 1}}, "x"))
			time.Sleep(d)
			req := wire.NewDescribeProducersRequest()
			req.Topics = []wire.DescribeProducersRequestTopicRequest{{Name: "t", PartitionIndexes: []int32{0}}}
			return len(roundTrip[*wire.DescribeProducersResponse](w.mainClient(), req).Topics[0].Partitions[0].ActiveProducers)
		}
	}
	checkBrokerSetting(t, "producer.id.expiration.ms=60000", 1, 0, known(12*time.Minute))
	checkBrokerSetting(t, "producer.id.expiration.check.interval.ms=3600000", 0, 1, known(12*time.Minute), "producer.id.expiration.ms=60000")
}

func TestCheckpointSettings(t *testing.T) {
	//test:norace
	checkBrokerSetting(t, "replica.high.watermark.checkpoint.interval.ms=600000", true, false, func(w *fixture) bool {
		w.createTopic("t")
		time.Sleep(time.Minute)
		w.resetDiskOps()
		w.produceValues("t", "x")
		time.Sleep(10 * time.Second)
		return w.countDiskOps(vfs.OpRename, "/a/replication-offset-checkpoint") > 0
	})
	checkBrokerSetting(t, "log.flush.start.offset.checkpoint.interval.ms=600000", true, false, func(w *fixture) bool {
		w.createTopic("t", "retention.ms=1000")
		time.Sleep(31 * time.Second) // Wait for the first run of the periodic tasks.
		w.produceValues("t", "x")
		w.resetDiskOps()
		time.Sleep(150 * time.Second)
		return w.countDiskOps(vfs.OpRename, "/a/log-start-offset-checkpoint") > 0
	}, "log.retention.check.interval.ms=70000")
}

// If a setting is read only at startup, a dynamic change to it applies at the next startup.
func TestRecoverySettings(t *testing.T) {
	//test:norace
	checkBrokerSetting(t, "num.recovery.threads.per.data.dir=4", 2, 4, func(w *fixture) int64 {
		w.createPartitionedTopic("t", 8)
		most := w.delayDiskOps(vfs.OpReadDir, "/a/t-*", time.Second)
		w.restart()
		return most.Load()
	})
}

func TestIdentitySettings(t *testing.T) {
	//test:norace
	node := func(w *fixture) string { return fmt.Sprint(w.b.NodeID()) }
	checkBrokerSetting(t, "node.id=7", "1", "7", node)
	checkBrokerSetting(t, "broker.id=7", "1", "7", node)
	checkBrokerSetting(t, "broker.rack=cellar", "", "cellar", func(w *fixture) string {
		if rack := roundTrip[*wire.MetadataResponse](w.mainClient(), wire.NewMetadataRequest()).Brokers[0].Rack; rack != nil {
			return *rack
		}
		return ""
	})
}

func TestLogLevelSetting(t *testing.T) {
	checkBrokerSetting(t, "log.level=debug", false, true, func(w *fixture) bool {
		w.stop()
		logsDebug := strings.Contains(w.log.String(), "level=DEBUG")
		w.start()
		return logsDebug
	})
}
