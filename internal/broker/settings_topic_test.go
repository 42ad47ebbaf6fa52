package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// topicSetting is a key=value topic config, plus the broker settings that make the same value the default.
type topicSetting struct {
	topic          string
	brokerDefaults []string
	// Other broker settings and topic configs that every run has.
	brokerOptions, topicConfigs []string
}

// checkTopicSetting checks the effect of a topic setting. f must return the value unset without the setting, and the
// value set with it. The setting is tested as a topic config given at creation or later, as a static broker default,
// and, if Kafka allows that, as a dynamic default for one or all brokers. It also checks that a deleted setting no
// longer applies.
func checkTopicSetting[T comparable](t *testing.T, s topicSetting, unset, set T, f func(w *fixture) T) {
	t.Helper()
	run := func(how string, options, configs []string, change func(w *fixture), want T) {
		t.Helper()
		withBroker(t, append(options, s.brokerOptions...), func(w *fixture) {
			w.createTopic("t", append(configs, s.topicConfigs...)...)
			change(w)
			if got := f(w); got != want {
				t.Errorf("%s: %v, want %v", how, got, want)
			}
		})
	}
	nothing := func(*fixture) {}
	run("without "+s.topic, nil, nil, nothing, unset)
	if s.topic != "" {
		name, _, _ := strings.Cut(s.topic, "=")
		run("topic with "+s.topic, nil, []string{s.topic}, nothing, set)
		run("topic altered to "+s.topic, nil, nil, func(w *fixture) { w.alterConfigs(topicResource, "t", s.topic) }, set)
		run("topic without "+name, nil, []string{s.topic}, func(w *fixture) { w.alterConfigs(topicResource, "t", name) }, unset)
	}
	for _, b := range s.brokerDefaults {
		run("broker with "+b, []string{b}, nil, nothing, set)
		name, _, _ := strings.Cut(b, "=")
		if k, _ := config.LookupBrokerKey(name); !k.ReadOnly() {
			if byDefault := name + "=" + k.Default; k.HasDefault {
				run("topic with "+s.topic+", cluster default "+byDefault, nil, []string{s.topic}, func(w *fixture) { w.setClusterConfig(byDefault) }, set)
				run("cluster default "+b+", per-broker "+byDefault, nil, nil, func(w *fixture) { w.setClusterConfig(b); w.setBrokerConfig("1", byDefault) }, unset)
				run("file with "+b+", cluster default "+byDefault, []string{b}, nil, func(w *fixture) { w.setClusterConfig(byDefault) }, unset)
			}
			run("cluster default "+b, nil, nil, func(w *fixture) { w.setClusterConfig(b) }, set)
			run("per-broker "+b, nil, nil, func(w *fixture) { w.setBrokerConfig("1", b) }, set)
			run("deleted default "+name, nil, nil, func(w *fixture) {
				w.setClusterConfig(b)
				w.setBrokerConfig("1", b)
				w.setClusterConfig(name)
				w.setBrokerConfig("1", name)
			}, unset)
		}
	}
}

// Kafka's config resource types.
const (
	topicResource         = 2
	brokerResource        = 4
	clientMetricsResource = 16
)

func TestRetentionSettings(t *testing.T) {
	//test:norace
	// Advancing virtual time is slow, because the node's periodic tasks still run. So only the settings whose unit is
	// hours are tested with hours.
	often := []string{"log.retention.check.interval.ms=10000"}
	deletedAfter := func(retention time.Duration) func(w *fixture) string {
		return func(w *fixture) string {
			w.produceValues("t", "x")
			time.Sleep(retention - 5*time.Second)
			before := w.partition("t", 0).Log().Start()
			time.Sleep(20 * time.Second)
			return fmt.Sprint(before, w.partition("t", 0).Log().Start())
		}
	}
	checkTopicSetting(t, topicSetting{
		topic: "retention.ms=120000", brokerDefaults: []string{"log.retention.ms=120000", "log.retention.minutes=2"}, brokerOptions: often,
	}, "0 0", "0 1", deletedAfter(2*time.Minute))
	checkTopicSetting(t, topicSetting{brokerDefaults: []string{"log.retention.hours=1"}, brokerOptions: often}, "0 0", "0 1", deletedAfter(time.Hour))
	checkTopicSetting(t, topicSetting{
		topic: "retention.bytes=1000", brokerDefaults: []string{"log.retention.bytes=1000"}, topicConfigs: []string{"internal.segment.bytes=600"}, brokerOptions: often,
	}, "5 5", "5 2", func(w *fixture) string {
		for range 5 {
			w.produceValues("t", strings.Repeat("x", 500))
		}
		before := w.partition("t", 0).Log().Segments()
		time.Sleep(time.Minute)
		return fmt.Sprint(before, w.partition("t", 0).Log().Segments())
	})
	checkTopicSetting(t, topicSetting{
		topic: "retention.topic.bytes=16000", brokerDefaults: []string{"log.retention.topic.bytes=16000"}, brokerOptions: often,
	}, "all all", "most less", func(w *fixture) string {
		kept := func() string {
			time.Sleep(time.Minute)
			switch size := w.partition("t", 0).Log().Size(); {
			case size > 40000:
				return "all"
			case size > 12000 && size <= 16000:
				return "most"
			case size > 3000 && size <= 6000: // The segments were rolled when the partition's share was larger.
				return "less"
			default:
				return fmt.Sprint(size)
			}
		}
		for range 40 {
			w.produceValues("t", strings.Repeat("x", 1000))
		}
		alone := kept()
		req := wire.NewCreatePartitionsRequest()
		req.Topics = []wire.CreatePartitionsRequestCreatePartitionsTopic{{Name: "t", Count: 4}}
		req.TimeoutMs = 1000
		if r := roundTrip[*wire.CreatePartitionsResponse](w.mainClient(), req).Results[0]; r.ErrorCode != 0 {
			t.Fatal(r.ErrorCode)
		}
		return alone + " " + kept()
	})
	for _, purge := range []topicSetting{{topic: "retention.ms=0"}, {topic: "retention.bytes=0", brokerDefaults: []string{"log.retention.bytes=0"}}} {
		purge.brokerOptions = often
		checkTopicSetting(t, purge, "0 1", "1 1", func(w *fixture) string {
			w.produceValues("t", "x")
			time.Sleep(time.Minute)
			s, _ := w.partition("t", 0).State(model.NoEpoch)
			return fmt.Sprint(s.Start, s.End)
		})
	}
	checkTopicSetting(t, topicSetting{
		brokerDefaults: []string{"log.retention.check.interval.ms=3600000"}, topicConfigs: []string{"retention.ms=1000"},
	}, true, false, func(w *fixture) bool {
		time.Sleep(31 * time.Second) // Wait for the first retention check.
		w.produceValues("t", "x")
		time.Sleep(10 * time.Minute)
		return w.partition("t", 0).Log().Start() > 0
	})
	checkTopicSetting(t, topicSetting{
		brokerDefaults: []string{"log.initial.task.delay.ms=600000"}, topicConfigs: []string{"retention.ms=1000"},
	}, true, false, func(w *fixture) bool {
		w.produceValues("t", "x")
		time.Sleep(40 * time.Second)
		return w.partition("t", 0).Log().Start() > 0
	})
	checkTopicSetting(t, topicSetting{
		topic: "file.delete.delay.ms=3600000", brokerDefaults: []string{"log.segment.delete.delay.ms=3600000"}, topicConfigs: []string{"retention.ms=1000"},
	}, 0, 1, func(w *fixture) int {
		w.produceValues("t", "x")
		time.Sleep(10 * time.Minute)
		return len(w.files("/a/t-0", ".log.deleted"))
	})
}

func TestSegmentSettings(t *testing.T) {
	//test:norace
	segments := func(w *fixture) int { return w.partition("t", 0).Log().Segments() }
	three := func(size int) func(w *fixture) int {
		return func(w *fixture) int {
			for range 3 {
				w.produceValues("t", strings.Repeat("x", size))
			}
			return segments(w)
		}
	}
	checkTopicSetting(t, topicSetting{topic: "segment.bytes=1048576", brokerDefaults: []string{"log.segment.bytes=1048576"}}, 1, 3, three(600<<10))
	checkTopicSetting(t, topicSetting{topic: "internal.segment.bytes=1000"}, 1, 3, three(600))
	rolledAfter := func(age time.Duration) func(w *fixture) int {
		return func(w *fixture) int {
			w.produceValues("t", "x")
			for _, wait := range []time.Duration{age - time.Second, 2 * time.Second} { // Only the second append rolls.
				time.Sleep(wait)
				w.produceValues("t", "x")
			}
			return segments(w)
		}
	}
	checkTopicSetting(t, topicSetting{topic: "segment.ms=60000", brokerDefaults: []string{"log.roll.ms=60000"}}, 1, 2, rolledAfter(time.Minute))
	checkTopicSetting(t, topicSetting{brokerDefaults: []string{"log.roll.hours=1"}}, 1, 2, rolledAfter(time.Hour))
	// The jitter is capped at segment.ms. With jitter, it is practically impossible that every segment stays open for
	// the full segment.ms.
	checkTopicSetting(t, topicSetting{
		topic: "segment.jitter.ms=3600000", brokerDefaults: []string{"log.roll.jitter.ms=3600000", "log.roll.jitter.hours=1"}, topicConfigs: []string{"segment.ms=6000"},
	}, true, false, func(w *fixture) bool {
		for range 41 {
			w.produceValues("t", "x")
			time.Sleep(3 * time.Second)
		}
		return segments(w) == 14
	})
	checkTopicSetting(t, topicSetting{
		topic: "segment.index.bytes=24", brokerDefaults: []string{"log.index.size.max.bytes=24"},
	}, 1, 2, three(5000))
	checkTopicSetting(t, topicSetting{
		topic: "index.interval.bytes=0", brokerDefaults: []string{"log.index.interval.bytes=0"},
	}, 0, 16, func(w *fixture) int {
		w.produceValues("t", "a", "b", "c")
		time.Sleep(2 * time.Minute) // Indexes are written once the partition is idle.
		return int(w.fileSize("/a/t-0/00000000000000000000.index"))
	})
	checkTopicSetting(t, topicSetting{
		topic: "preallocate=true", brokerDefaults: []string{"log.preallocate=true"}, topicConfigs: []string{"internal.segment.bytes=1000"},
	}, "0", "1", func(w *fixture) string {
		w.produceValues("t", strings.Repeat("x", 600))
		w.resetDiskOps()
		w.produceValues("t", strings.Repeat("x", 600))
		return fmt.Sprint(w.countDiskOps(vfs.OpReserve, "/a/t-0/*.log"))
	})
}

// syncCount returns how often partition t-0 was synced since resetDiskOps.
func (w *fixture) syncCount() int {
	return w.countDiskOps(vfs.OpSync, "/a/t-0/*.log") + w.countDiskOps(vfs.OpSync, "/a/barnabas-journal-*") + w.countDiskOps(vfs.OpSyncFS, "/a*")
}

func TestFlushSettings(t *testing.T) {
	//test:norace
	lazy := []string{"durability=os"}
	within := func(d time.Duration) func(w *fixture) bool {
		return func(w *fixture) bool {
			time.Sleep(time.Minute)
			w.produceValues("t", "first")
			time.Sleep(7 * time.Second) // Wait until the partition's recovery point is written, which happens rarely.
			w.resetDiskOps()
			w.produceValues("t", "a", "b", "c")
			time.Sleep(d)
			return w.syncCount() > 0
		}
	}
	checkTopicSetting(t, topicSetting{topic: "flush.messages=3", brokerDefaults: []string{"log.flush.interval.messages=3"}, brokerOptions: lazy}, false, true, within(time.Second))
	checkTopicSetting(t, topicSetting{topic: "flush.messages=4", brokerOptions: lazy}, false, false, within(time.Second))
	safe := func(w *fixture) bool { // safe reports whether a record that was acknowledged with acks=1 is durable.
		req := produceRequest("t", w.batch(record.BuilderOptions{}, "x"))
		req.Acks = 1
		roundTripVersion[*wire.ProduceResponse](w.mainClient(), req, 9)
		return w.partition("t", 0).Log().SyncedEnd() == 1
	}
	checkTopicSetting(t, topicSetting{topic: "flush.messages=1", brokerDefaults: []string{"log.flush.interval.messages=1"}, brokerOptions: lazy}, false, true, safe)
	withBroker(t, nil, func(w *fixture) {
		w.createTopic("t", "flush.messages=1")
		if !safe(w) {
			t.Error("flush.messages=1: acknowledged before a sync")
		}
	})
	checkTopicSetting(t, topicSetting{topic: "flush.ms=5000", brokerDefaults: []string{
		"log.flush.interval.ms=5000", "log.flush.scheduler.interval.ms=5000",
	}, brokerOptions: lazy}, false, true, within(11*time.Second))
	checkTopicSetting(t, topicSetting{
		brokerDefaults: []string{"log.flush.scheduler.interval.ms=3600000"}, brokerOptions: lazy, topicConfigs: []string{"flush.ms=1000"},
	}, true, false, within(11*time.Second))
	checkTopicSetting(t, topicSetting{
		brokerDefaults: []string{"log.flush.offset.checkpoint.interval.ms=10000"}, brokerOptions: lazy,
	}, false, true, within(20*time.Second))
	checkTopicSetting(t, topicSetting{topic: "durability=os", brokerDefaults: lazy}, true, false, func(w *fixture) bool {
		time.Sleep(time.Minute + time.Second) // Avoid the moment at which recovery points are written.
		w.resetDiskOps()
		w.produceValues("t", "a")
		return w.syncCount() > 0
	})
}

func TestCompressionSettings(t *testing.T) {
	//test:norace
	text := strings.Repeat("Whoever compresses better than others needs more time for it. ", 40)
	for i := range 400 {
		text += fmt.Sprint(i * i * 7919)
	}
	stored := func(w *fixture) record.Batch {
		w.produceValues("t", text)
		return w.fetchAll("t").Responses[0].Partitions[0].Records
	}
	codec := func(w *fixture) record.Codec { return stored(w).Codec() }
	checkTopicSetting(t, topicSetting{topic: "compression.type=zstd", brokerDefaults: []string{"compression.type=zstd"}}, record.None, record.Zstd, codec)
	for codec, level := range map[string]string{
		"gzip": "compression.gzip.level=1", "lz4": "compression.lz4.level=12", "zstd": "compression.zstd.level=19",
	} {
		var byDefault int
		withBroker(t, nil, func(w *fixture) {
			w.createTopic("t", "compression.type="+codec)
			byDefault = len(stored(w))
		})
		checkTopicSetting(t, topicSetting{topic: level, brokerDefaults: []string{level}, topicConfigs: []string{"compression.type=" + codec}}, true, false,
			func(w *fixture) bool { return len(stored(w)) == byDefault })
	}
}

// Kafka's error codes.
const (
	messageTooLarge  = 10
	invalidTimestamp = 32
	invalidRecord    = 87
)

func TestMessageSettings(t *testing.T) {
	//test:norace
	code := func(build func(w *fixture) record.Batch) func(w *fixture) int16 {
		return func(w *fixture) int16 { return w.produce("t", build(w)).ErrorCode }
	}
	large := func(c record.Codec) func(w *fixture) record.Batch {
		return func(w *fixture) record.Batch {
			return w.batch(record.BuilderOptions{Codec: c}, strings.Repeat("x", 5000))
		}
	}
	checkTopicSetting(t, topicSetting{topic: "max.message.bytes=1000", brokerDefaults: []string{"message.max.bytes=1000"}}, 0, messageTooLarge, code(large(record.None)))
	checkTopicSetting(t, topicSetting{topic: "max.decompressed.message.bytes=1000", brokerDefaults: []string{"max.decompressed.message.bytes=1000"}},
		0, invalidRecord, code(large(record.Gzip)))
	aged := func(d time.Duration) func(w *fixture) int16 {
		return code(func(w *fixture) record.Batch { return w.batchAt(time.Now().Add(d), record.BuilderOptions{}, "x") })
	}
	checkTopicSetting(t, topicSetting{
		topic: "message.timestamp.before.max.ms=60000", brokerDefaults: []string{"log.message.timestamp.before.max.ms=60000"},
	}, 0, invalidTimestamp, aged(-time.Hour))
	checkTopicSetting(t, topicSetting{
		topic: "message.timestamp.after.max.ms=60000", brokerDefaults: []string{"log.message.timestamp.after.max.ms=60000"},
	}, 0, invalidTimestamp, aged(2*time.Minute))
	for limit, off := range map[string]time.Duration{"message.timestamp.before.max.ms=0": -time.Millisecond, "message.timestamp.after.max.ms=0": time.Millisecond} {
		checkTopicSetting(t, topicSetting{topic: limit, brokerDefaults: []string{"log." + limit}}, 0, invalidTimestamp, aged(off))
		checkTopicSetting(t, topicSetting{topic: limit}, 0, 0, aged(0))
	}
	checkTopicSetting(t, topicSetting{
		topic: "message.timestamp.type=LogAppendTime", brokerDefaults: []string{"log.message.timestamp.type=LogAppendTime"},
	}, false, true, func(w *fixture) bool {
		return w.produce("t", w.batch(record.BuilderOptions{}, "x")).LogAppendTimeMs == time.Now().UnixMilli()
	})
	checkTopicSetting(t, topicSetting{topic: "cleanup.policy=compact", brokerDefaults: []string{"log.cleanup.policy=compact"}}, 0, invalidRecord,
		code(func(w *fixture) record.Batch { return w.batch(record.BuilderOptions{}, "no key") }))
	checkTopicSetting(t, topicSetting{topic: "record.validation=header"}, invalidRecord, 0, code(func(w *fixture) record.Batch {
		b := w.batch(record.BuilderOptions{}, "x")
		b[len(b)-1] = 77 // The record claims headers that it does not have.
		b.UpdateCRC()
		return b
	}))
}

func TestCompactionSettings(t *testing.T) {
	//test:norace
	compacted := []string{"cleanup.policy=compact", "internal.segment.bytes=1000"}
	kept := func(w *fixture) (n int) {
		w.partition("t", 0).Log().Scan(0, func(b record.Batch) error { n += int(b.Count()); return nil })
		return n
	}
	same := func(w *fixture) bool {
		for i := range 10 {
			w.produceValues("t", fmt.Sprintf("k=%d%s", i, strings.Repeat("x", 400)))
		}
		time.Sleep(2 * time.Minute)
		w.produceValues("t", "k=11"+strings.Repeat("x", 400))
		time.Sleep(2 * time.Minute)
		return kept(w) == 11
	}
	checkTopicSetting(t, topicSetting{
		topic: "min.cleanable.dirty.ratio=1", brokerDefaults: []string{"log.cleaner.min.cleanable.ratio=1"}, topicConfigs: compacted,
	}, false, true, same)
	checkTopicSetting(t, topicSetting{
		topic: "min.compaction.lag.ms=3600000", brokerDefaults: []string{"log.cleaner.min.compaction.lag.ms=3600000"}, topicConfigs: compacted,
	}, false, true, same)
	checkTopicSetting(t, topicSetting{
		topic: "max.compaction.lag.ms=60000", brokerDefaults: []string{"log.cleaner.max.compaction.lag.ms=60000"}, topicConfigs: compacted,
		brokerOptions: []string{"log.cleaner.min.cleanable.ratio=1"},
	}, true, false, same)
	checkTopicSetting(t, topicSetting{
		topic: "delete.retention.ms=60000", brokerDefaults: []string{"log.cleaner.delete.retention.ms=60000"}, topicConfigs: compacted,
	}, true, false, func(w *fixture) bool {
		w.produceValues("t", "gone=x", "delete gone")
		for range 3 {
			w.produceValues("t", "k="+strings.Repeat("x", 900), "k="+strings.Repeat("x", 900))
			time.Sleep(2 * time.Minute)
		}
		deleted := false
		w.partition("t", 0).Log().Scan(0, func(b record.Batch) error {
			for r, err := range b.Records(1000) {
				deleted = deleted || err == nil && string(r.Key) == "gone"
			}
			return nil
		})
		return deleted
	})
}
