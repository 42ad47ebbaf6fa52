//go:build integration

package dafka

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// deleteBefore deletes the first records of the topic's partition 0.
func (b *bridgedMesh) deleteBefore(offset int) {
	b.Helper()
	var upTo kadm.Offsets
	upTo.AddOffset("t", 0, int64(offset), -1)
	b.await("records are deleted", func() bool {
		deleted, err := b.admin.DeleteRecords(testContext(b.T), upTo)
		return err == nil && deleted.Error() == nil
	})
}

// awaitAtLeastInKafka consumes the topic until each content has arrived.
func (b *bridgedMesh) awaitAtLeastInKafka(want string) {
	b.Helper()
	c := b.client(kgo.ConsumeTopics("t"), kgo.MetadataMaxAge(2e8), kgo.FetchMaxWait(2e8))
	defer c.Close()
	missing := map[string]bool{}
	for content := range strings.FieldsSeq(want) {
		missing[content] = true
	}
	for ctx := testContext(b.T); len(missing) > 0; {
		if ctx.Err() != nil {
			b.Fatalf("Kafka consumers miss %v of the producers %v", slices.Sorted(maps.Keys(missing)), b.producers("t"))
		}
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delete(missing, string(r.Value)) })
	}
}

// failOver kills the leader of the topic's partition 0, and starts it again once another node leads.
func (b *bridgedCluster) failOver() {
	leader := int(b.awaitPartition("t", 3).Leader)
	b.brokers.Kill(leader)
	b.await("another node leads", func() bool {
		topics, _ := b.admin.ListTopics(testContext(b.T), "t")
		next := int(topics["t"].Partitions[0].Leader)
		return next > 0 && next != leader
	})
	b.brokers.Launch(leader)
	b.brokers.AwaitHealthy(waitTimeout)
}

// beginEpochInTheFuture gives a stopped producer with one epoch a second one, as a reboot does if the clock is a year ahead.
func beginEpochInTheFuture(t *testing.T, dir string, base int) {
	text, err := os.ReadFile(dir + "/producer.json")
	must(t, err)
	first := regexp.MustCompile(`\{"id":(\d+),"base":0\}`)
	id, err := strconv.ParseUint(string(first.FindSubmatch(text)[1]), 10, 64)
	must(t, err)
	both := fmt.Appendf(nil, `$0,{"id":%d,"base":%d,"parent":%d}`, id+(365*24*3600)<<32, base, id)
	must(t, os.WriteFile(dir+"/producer.json", first.ReplaceAll(text, both), 0o644))
}

// forkWithClockSetBack gives a producer two branches after its first ten records. The bridge gets the contents up to 20. The
// store gets n contents from 100 on, whose epoch has the lower ID.
func (m *processMesh) forkWithClockSetBack(n int, startBridge func() *bridgedMesh, stopBridge func()) {
	dir, store := m.TempDir(), m.stores[0]
	m.run(numbers(0, 10), "produce", "t", "-o", "producer/dir="+dir)
	snapshot := snapshotOf(m.T, dir)
	identity, err := os.ReadFile(dir + "/producer.json")
	must(m.T, err)
	b := startBridge()
	b.awaitInKafka(10)
	address := b.producers("t")[0]
	store.kill()
	beginEpochInTheFuture(m.T, dir, 10)
	m.run(numbers(10, 20), "produce", "t", "-o", "producer/dir="+dir)
	stopBridge()
	must(m.T, os.Remove(store.dataDir()+"/barnabas-dafka-stores")) // A store that knows the bridge would make the producer wait for it.
	store.start()
	must(m.T, os.WriteFile(snapshot+"/producer.json", identity, 0o644)) // The edit has changed both links.
	m.produceAfterReboot(snapshot, address, numbers(100, 100+n))
}

// The store has the shorter branch, so it gives that up when it sees the rest of the bridge's.
func TestBridgeGetsAnotherBranchAfterDeleteRecords(t *testing.T) {
	t.Parallel()
	m := newProcessMesh(t, 1)
	var b *bridgedMesh
	m.forkWithClockSetBack(4, func() *bridgedMesh { b = m.withBroker(); return b }, func() { b.deleteBefore(17); b.node.Stop() })
	b.node.Again()
	b.awaitAtLeastInKafka(numbers(17, 20) + numbers(100, 104))
}

func TestClusterGetsAnotherBranchAfterDeleteRecordsAndFailover(t *testing.T) {
	const n = 4
	m := newProcessMesh(t, 1)
	var b *bridgedCluster
	var first int
	m.forkWithClockSetBack(n, func() *bridgedMesh { b = newBridgedCluster(m.mesh); return b.bridgedMesh }, func() {
		first = int(b.awaitPartition("t", 3).Leader)
		b.deleteBefore(20)
		b.brokers.Kill(1, 2, 3)
	})
	m.stores[0].kill()
	b.brokers.Launch(1, 2, 3)
	b.brokers.AwaitHealthy(waitTimeout)
	if int(b.awaitPartition("t", 3).Leader) == first {
		b.failOver()
	}
	m.stores[0].start()
	b.awaitAtLeastInKafka(numbers(100, 100+n))
	if out := b.node.CLI().Run("history") + b.node.CLI().Run("topic describe t"); strings.Contains(out, "history.0") {
		t.Errorf("the epochs are visible: %s", out)
	}
}

func TestConsumerPassesRecordsThatTheBridgeDeletedWhileAStoreIsDown(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"stored", "published"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newProcessMesh(t, 1)
			b := m.withBroker()
			if name == "stored" {
				m.run(numbers(0, 10), "produce", "t", "-o", "producer/dir="+t.TempDir())
			} else {
				b.publishTopic("").write(0, 0, 10)
			}
			m.awaitNothingLost(2, 10)
			m.stores[0].kill()
			b.deleteBefore(5)
			m.expectFromBeginning(numbers(5, 10))
		})
	}
}
