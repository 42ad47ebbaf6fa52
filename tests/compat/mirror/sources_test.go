//go:build integration

package mirror

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// sourceSettings make a source compact at once, and give it a default that a mirror must not lose.
var sourceSettings = append([]string{"log.retention.hours=-1", "log.cleaner.backoff.ms=200", "log.cleaner.dedupe.buffer.size=4000000"}, quick...)

// TestZooKeeperSources runs the oldest source. BARNABAS_SLOW adds the last releases of versions 2 and 3.
func TestZooKeeperSources(t *testing.T) {
	t.Parallel()
	zooKeeper, err := kafka.StartZooKeeper(t.TempDir(), node.FreePort(t))
	must(t, err)
	defer zooKeeper.Kill()
	java, releases := program(t), []kafka.ClassPath{kafka.Server21}
	if os.Getenv("BARNABAS_SLOW") != "" {
		releases = append(releases, kafka.Server28, kafka.Server39)
	}
	for _, release := range releases {
		t.Run(string(release), func(t *testing.T) {
			k, err := kafka.StartOld(release, t.TempDir(), node.FreePort(t), zooKeeper.Addr+"/"+string(release), sourceSettings...)
			must(t, err)
			t.Cleanup(func() { _ = k.Kill() })
			source := open(t, k.Addr)
			for topic, version := range map[string]string{"format0": "0.9.0", "format1": "0.10.2"} {
				source.run("topic create " + topic + " -c message.format.version=" + version)
				source.write(topic, produce.Options{Acks: produce.LeaderAck}, "a", "b")
				source.write(topic, produce.Options{Acks: produce.LeaderAck, Codec: record.Gzip}, strings.Repeat("c", 500))
			}
			checkMirror(source, open(t, node.Start(t, quick...).Addr), java, "format0", "format1")
		})
	}
}

// TestKRaftSource runs one node with tiered storage. BARNABAS_SLOW adds three nodes with TLS and SCRAM.
func TestKRaftSource(t *testing.T) {
	t.Parallel()
	t.Run("tiered", migrateTieredNode)
	if os.Getenv("BARNABAS_SLOW") != "" {
		t.Run("secured", migrateSecuredCluster)
	}
}

func migrateTieredNode(t *testing.T) {
	ports, dir := node.FreePorts(t, 2), t.TempDir()
	jars, err := kafka.Jars(kafka.TieredStorage)
	must(t, err)
	properties := kafka.Properties(dir, ports[0], ports[1], slices.Concat(sourceSettings, []string{
		"remote.log.storage.system.enable=true", "rsm.config.dir=" + t.TempDir(), "remote.log.metadata.manager.listener.name=PLAINTEXT",
		"remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.num.partitions=1",
		"rlmm.config.remote.log.metadata.topic.min.isr=1", "remote.log.manager.task.interval.ms=500",
		"log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0",
	})...)
	source, java := open(t, node.StartKafkaWith(t, dir, ports[0], properties, filepath.Join(jars, "*")).Addr), program(t)
	source.run("topic create tiered -c remote.storage.enable=true -c segment.bytes=1048576 -c local.retention.bytes=1")
	source.write("tiered", produce.Options{}, slices.Repeat([]string{strings.Repeat("x", 600_000)}, 4)...)
	target := open(t, node.StartCluster(t, 3, quick...)[0].Addr)
	checkApplications(source, target, java)
	source.until("Kafka has evicted records", func() error {
		starts, err := source.Admin().OffsetsAt(source.ctx, admin.LocalStart, "tiered")
		if starts[model.Partition{Topic: "tiered"}] < 2 {
			return fmt.Errorf("local starts %v, %v", starts, err)
		}
		return nil
	})
	checkMirror(source, target, java, "tiered")
}

// checkMirror mirrors and promotes topics of every kind, and the given ones.
func checkMirror(source, target *site, java func(...string) *exec.Cmd, topics ...string) {
	t, ctx, orders := source.t, source.ctx, model.Partition{Topic: "orders"}
	source.run("topic create orders trimmed recreated")
	source.run("topic create compacted -c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0.01")
	source.write("compacted", produce.Options{}, "a", "b", "b")
	time.Sleep(10 * time.Millisecond) // The next record rolls the segment.
	source.write("compacted", produce.Options{}, "c")
	source.await(`^0\s+2\s+3\s`, "consume", "compacted", "-e", "--format", "%o")
	for _, codec := range []record.Codec{record.None, record.Gzip, record.Snappy, record.LZ4, record.Zstd} {
		source.write("orders", produce.Options{Codec: codec}, strings.Repeat(codec.String(), 100))
	}
	source.write("trimmed", produce.Options{}, "a", "b")
	source.write("recreated", produce.Options{}, "a", "b")
	_, err := source.Admin().DeleteRecords(ctx, map[model.Partition]model.Offset{{Topic: "trimmed"}: 2})
	must(t, cmp.Or(err, source.write("orders", produce.Options{TransactionalID: "a"}, "aborted").Abort(ctx)))
	pending := source.write("orders", produce.Options{TransactionalID: "b"}, "committed")

	topics = append(topics, "orders", "trimmed", "compacted")
	target.run("mirror create old --source " + source.addr + " --topics recreated|" + strings.Join(topics, "|"))
	target.await(`(?s)recreated +0 +mirroring +2 .*trimmed +0 +mirroring +2 `, "mirror", "status", "old", "recreated", "trimmed")
	must(t, target.prints("open transaction", "mirror", "promote", "old", "orders"))

	target.run("mirror pause old")
	source.run("topic delete recreated")
	source.await("<nil>$", "topic", "create", "recreated")
	source.Cluster().Forget("recreated")
	source.write("recreated", produce.Options{}, "x", "y", "z")
	target.run("mirror resume old")
	target.await(`failed +2 .*recreated`, "mirror", "status", "old", "recreated")
	target.run("mirror failover old recreated")

	source.write("trimmed", produce.Options{}, "c")
	must(t, cmp.Or(pending.Commit(ctx), source.Admin().Commit(ctx, "readers", map[model.Partition]model.Offset{orders: 3})))
	target.await("promoted\n<nil>$", "mirror", "promote", "old") // The commit marker may still be on its way.
	target.run("mirror verify old " + strings.Join(topics, " "))
	must(t, java(append([]string{"compare", source.addr, target.addr}, topics...)...).Run())
	must(t, target.prints(`retention.ms +-1`, "config", "describe", "topic", "orders"))
	if got, err := target.Admin().Committed(ctx, "readers", true); err != nil || got[orders] != 3 {
		t.Errorf("the group's offsets are %v, %v", got, err)
	}
}
