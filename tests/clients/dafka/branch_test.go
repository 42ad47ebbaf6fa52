//go:build integration

package dafka

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// withBroker adds a broker to a mesh of processes.
func (m *processMesh) withBroker(options ...string) *bridgedMesh {
	b := &bridgedMesh{mesh: m.mesh, node: node.Start(m.T, append([]string{"dafka.enable=true", "dafka.config=" + m.configFile()}, options...)...)}
	b.admin = kadm.NewClient(b.client())
	return b
}

// forkProducer gives a durable producer two branches after its first ten records. The bridge, which has yet to be started, gets the
// contents up to inBridge, and the store the others up to 40.
func (m *processMesh) forkProducer(inBridge int, startBridge, stopBridge func()) {
	dir, store := m.TempDir(), m.stores[0]
	m.run(numbers(0, 10), "produce", "t", "-o", "producer/dir="+dir)
	snapshot := snapshotOf(m.T, dir)
	startBridge()
	store.kill()
	m.run(numbers(10, inBridge), "produce", "t", "-o", "producer/dir="+dir)
	stopBridge()
	must(m.T, os.Remove(store.dataDir()+"/barnabas-dafka-stores")) // A store that knows the bridge would make the producer wait for it.
	store.start()
	remount(m.T, snapshot)
	m.run(numbers(inBridge, 40), "produce", "t", "-o", "producer/dir="+snapshot)
}

// awaitInKafka waits until the topic has n records, and checks that they are the first n numbers.
func (b *bridgedMesh) awaitInKafka(n int) {
	b.Helper()
	c := b.client(kgo.ConsumeTopics("t"), kgo.MetadataMaxAge(2e8))
	defer c.Close()
	var got []int
	for ctx := testContext(b.T); len(got) < n; {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			b.Fatalf("Kafka consumers get only %v of the producers %v", got, b.producers("t"))
		}
		fetches.EachRecord(func(r *kgo.Record) {
			number, err := strconv.Atoi(string(r.Value))
			must(b.T, err)
			got = append(got, number)
		})
	}
	if slices.Sort(got); len(got) != n || len(slices.Compact(slices.Clone(got))) != n {
		b.Errorf("Kafka consumers get %v", got)
	}
}

// awaitNothingLost waits until "dafka status" shows the given number of stores, each with all n records, and no problem.
func (m *processMesh) awaitNothingLost(stores int, n uint64) {
	m.Helper()
	for ctx := testContext(m.T); ; {
		out, errs, code := barnabas(m.T, "", append([]string{"status", "--json", "--wait", "1s"}, m.flags...)...)
		var s meshStatus
		if code == 0 && json.Unmarshal([]byte(out), &s) == nil && len(s.Stores) == stores &&
			!slices.ContainsFunc(s.Stores, func(s dafka.StoreInfo) bool { return s.Records != n }) &&
			!slices.ContainsFunc(s.Partitions, func(p dafka.PartitionInfo) bool { return p.Lost > 0 }) {
			return
		}
		if ctx.Err() != nil {
			m.Fatalf("exit code %d\n%s%s", code, out, errs)
		}
	}
}

// expectBothBranches checks that the bridge and the store get all records, and that the bridge serves them alone.
func (m *processMesh) expectBothBranches(b *bridgedMesh, retired int) {
	m.Helper()
	store := m.stores[0]
	b.awaitInKafka(40)
	m.awaitNothingLost(2, 40)
	store.kill()
	if report := m.expectFromBeginning(numbers(0, 40)); strings.Contains(report, "from=") {
		m.Errorf("the consumer reports %s", report)
	}
	store.start()
	entries := b.producers("t")
	if len(entries) != 2 || strings.Count(strings.Join(entries, ","), "<") != retired {
		m.Errorf("the producers are %v", entries)
	}
	if got := b.describedProducers("t"); len(got) != 2 || !strings.Contains(got[1-retired], "~10~") || strings.Contains(got[0], "<") {
		m.Errorf("the topic is described with %v", got)
	}
}

// The bridge has the longer branch here, and the shorter one in the next test.
func TestBridgeKeepsBothBranchesOfARolledBackProducer(t *testing.T) {
	t.Parallel()
	m := newProcessMesh(t, 1)
	var b *bridgedMesh
	m.forkProducer(30, func() { b = m.withBroker(); b.awaitInKafka(10) }, func() { b.node.Stop() })
	b.node.Again()
	m.expectBothBranches(b, 0)
}

func TestClusterKeepsBothBranchesOfARolledBackProducer(t *testing.T) {
	m := newProcessMesh(t, 1)
	var b *bridgedCluster
	m.forkProducer(20, func() { b = newBridgedCluster(m.mesh); b.awaitInKafka(10) }, func() { b.brokers.Kill(1, 2, 3) })
	b.brokers.Launch(1, 2, 3)
	m.expectBothBranches(b.bridgedMesh, 1)

	t.Log("the two partitions have different leaders after a restart")
	b.brokers.Kill(1, 2, 3)
	b.brokers.Launch(1, 2, 3)
	b.brokers.AwaitHealthy(waitTimeout)
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("t", 0, []int32{1})
	move.Assign("t", 1, []int32{2})
	b.await("the partitions have moved", func() bool {
		_, _ = b.admin.AlterPartitionAssignments(testContext(t), move) // The leaders show the result.
		topics, _ := b.admin.ListTopics(testContext(t), "t")
		return topics["t"].Partitions[0].Leader == 1 && topics["t"].Partitions[1].Leader == 2
	})
	m.expectBothBranches(b.bridgedMesh, 1)
}

// publishedTopic is a topic with dafka.publish, and a consumer that runs throughout.
type publishedTopic struct {
	*bridgedMesh
	running *dafka.Consumer
}

func (b *bridgedMesh) publishTopic(settings string) publishedTopic {
	b.node.CLI().Run("topic create t --partitions 1 -c dafka.publish=true " + settings)
	return publishedTopic{b, b.consumer("t")}
}

// write produces numbers in batches of their own, and checks that they are the running consumer's next records.
// Any five in a row have different keys, so compaction removes none of them before the mesh has them.
func (p publishedTopic) write(offset, first, end int) {
	p.Helper()
	c := p.client(kgo.DefaultProduceTopic("t"), kgo.UnknownTopicRetries(-1))
	defer c.Close()
	for i := first; i < end; i++ {
		must(p.T, c.ProduceSync(testContext(p.T), kgo.KeyStringRecord(fmt.Sprint(i%5), fmt.Sprint(i))).FirstErr())
	}
	p.expectContents(p.running, offset, strings.Fields(numbers(first, end))...)
}

// A broker whose directory is restored repeats its leader epoch, and the offsets of the records that it has lost.
func TestMeshGetsNewRecordsAtLostOffsets(t *testing.T) {
	const n = 4
	t.Parallel()
	m := newProcessMesh(t, 1)
	b, backup := m.withBroker(), t.TempDir()
	topic := b.publishTopic("")
	topic.write(0, 0, 10)
	b.node.Stop()
	must(t, os.CopyFS(backup, os.DirFS(b.node.Data)))
	b.node.Again()
	topic.write(10, 10, 20)
	m.awaitNothingLost(2, 20)
	b.node.Stop()
	must(t, os.RemoveAll(b.node.Data))
	must(t, os.CopyFS(b.node.Data, os.DirFS(backup)))
	b.node.Again()
	topic.write(10, 100, 100+n)
	m.awaitNothingLost(2, uint64(10+n))
	if log := b.node.Log(); strings.Contains(log, "producer rejected") {
		t.Errorf("the broker logs %s", log)
	}
	b.node.Stop()
	m.expectFromBeginning(numbers(0, 10) + numbers(100, 100+n))
}

// Compaction removes the records on both sides of the border between two epochs, which a stopped consumer has missed.
func TestMeshGetsNewRecordsAtLostOffsetsAfterCompaction(t *testing.T) {
	t.Parallel()
	m := newProcessMesh(t, 1)
	b, backup, resume := m.withBroker("log.cleaner.backoff.ms=100"), t.TempDir(), m.resumeFromCheckpoint()
	b.node.CLI().Run("topic create t --partitions 1 -c dafka.publish=true -c cleanup.policy=compact -c segment.ms=100 -c min.cleanable.dirty.ratio=0")
	write := func(key string, values ...string) {
		c := b.client(kgo.DefaultProduceTopic("t"), kgo.UnknownTopicRetries(-1), kgo.DisableIdempotentWrite()) // The cleaner would keep a producer's last batch.
		defer c.Close()
		for _, v := range values {
			must(t, c.ProduceSync(testContext(t), kgo.KeyStringRecord(cmp.Or(key, v), v)).FirstErr())
		}
	}
	write("", "0")
	b.node.Stop()
	must(t, os.CopyFS(backup, os.DirFS(b.node.Data)))
	b.node.Again()
	write("", "1", "2", "3", "4")
	resume(numbers(0, 5))
	m.awaitNothingLost(2, 5)
	m.stores[0].kill()
	b.node.Stop()
	must(t, os.RemoveAll(b.node.Data))
	must(t, os.CopyFS(b.node.Data, os.DirFS(backup)))
	b.node.Again()
	write("", "100")
	write("hot", "last")
	b.node.Restart()
	write("hot", "first")
	b.await("the records are compacted", func() bool {
		write("hot", "later")
		out := b.node.CLI().Run("consume t --from-beginning -n 3")
		return !strings.Contains(out, "last") && !strings.Contains(out, "first")
	})
	b.node.Restart() // The leader forgets the epochs that it has looked up.
	resume("100\n")
	m.stores[0].start()
	b.await("the store follows the topic", func() bool { return strings.Contains(m.stores[0].process.Log.String(), "from=1 ") })
}

// A leader that was paused during an unclean election still knows a controller when it continues, and has the lost records.
func TestDeposedLeaderMakesNoStoreTruncate(t *testing.T) {
	t.Parallel()
	m := newProcessMesh(t, 1)
	b := newBridgedCluster(m.mesh, "broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=300")
	topic := b.publishTopic("--replicas 2 -c min.insync.replicas=1 -c unclean.leader.election.enable=true")
	p := b.awaitPartition("t", 2)
	leader, follower := int(p.Leader), int(p.Replicas[0]+p.Replicas[1]-p.Leader)
	b.node = b.brokers.Node(6 - leader - follower)
	topic.write(0, 0, 5)
	b.brokers.Stop(follower)
	m.stores[0].kill() // It gets none of the lost records, so it never has a reason to truncate.
	topic.write(5, 5, 10)
	b.brokers.Node(leader).Pause()
	m.stores[0].start()
	b.brokers.Launch(follower)
	b.await("the follower leads", func() bool {
		out, _ := b.node.CLI().WithTimeout(time.Second).Output("topic describe t --json")
		var d struct{ Partitions []struct{ Leader int } }
		return json.Unmarshal([]byte(out), &d) == nil && len(d.Partitions) == 1 && d.Partitions[0].Leader == follower
	})
	topic.write(5, 100, 103)
	m.awaitNothingLost(2, 8)
	b.brokers.Node(leader).Signal(syscall.SIGCONT)
	topic.write(8, 103, 105)
	m.awaitNothingLost(2, 10)
	if log := m.stores[0].process.Log.String(); strings.Contains(log, "truncating") {
		t.Errorf("the store logs %s", log)
	}
}

// Restarts, failovers, compaction and deletions change what a leader knows of its epochs, but make no branch.
func TestPublishedTopicHasNoBranchWithoutLoss(t *testing.T) {
	m := newProcessMesh(t, 1)
	b := newBridgedCluster(m.mesh, "log.cleaner.backoff.ms=100", "log.retention.check.interval.ms=100")
	topic := b.publishTopic("-c cleanup.policy=compact,delete -c segment.ms=100 -c min.cleanable.dirty.ratio=0")
	next := 0
	write := func(n int) {
		t.Helper()
		topic.write(next, next, next+n)
		next += n
		m.awaitStatus(func(s *meshStatus, _ *dafka.PartitionInfo) bool {
			return slices.ContainsFunc(s.Stores, func(s dafka.StoreInfo) bool { return s.Verified && s.Records == uint64(next) })
		})
	}
	failOver := func(stop func(...int)) {
		leader := int(b.awaitPartition("t", 3).Leader)
		stop(leader)
		b.brokers.Launch(leader)
		b.brokers.AwaitHealthy(waitTimeout)
	}
	write(5)
	failOver(b.brokers.Kill)
	write(5)
	failOver(b.brokers.Stop)
	write(5)
	b.await("the first two epochs are compacted", func() bool {
		write(1)
		c := b.client(kgo.ConsumeTopics("t"))
		defer c.Close()
		records := c.PollRecords(testContext(t), 1).Records()
		return len(records) > 0 && records[0].Offset > 10
	})
	failOver(b.brokers.Kill)
	write(5)
	var upTo kadm.Offsets
	upTo.AddOffset("t", 0, int64(next-2), -1)
	b.await("records are deleted", func() bool {
		deleted, err := b.admin.DeleteRecords(testContext(t), upTo)
		return err == nil && deleted.Error() == nil
	})
	failOver(b.brokers.Stop)
	write(5)
	b.brokers.Kill(1, 2, 3)
	m.expectFromBeginning(numbers(0, next))
	if log := m.stores[0].process.Log.String(); strings.Contains(log, "truncating") {
		t.Errorf("the store logs %s", log)
	}
}
