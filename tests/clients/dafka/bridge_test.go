//go:build integration

package dafka

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// bridgedMesh is a mesh with a broker in it.
type bridgedMesh struct {
	*mesh
	node  *node.Node
	admin *kadm.Client
}

func newBridgedMesh(t *testing.T, options ...string) *bridgedMesh {
	m := newMesh(t)
	b := &bridgedMesh{mesh: m, node: node.Start(t, append([]string{"dafka.enable=true", "dafka.config=" + m.configFile()}, options...)...)}
	b.admin = kadm.NewClient(b.client())
	return b
}

// configFile writes the mesh's configuration to a file for a broker, and returns the path.
func (m *mesh) configFile() string {
	name := filepath.Join(m.TempDir(), "mesh.zpl")
	b := &m.config.Beacon
	text := fmt.Sprintf("beacon\n    sub_address = %q\n    pub_address = %q\n    bind = \"tcp://127.0.0.1:*\"\n    address = \"127.0.0.1\"\n    interval = 50\n"+
		"producer\n    head_interval = 100\nconsumer\n    gap_timeout = %d\n", strings.Join(b.Sub, ","), strings.Join(b.Pub, ","), m.config.GapTimeout.Milliseconds())
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		m.Fatal(err)
	}
	return name
}

func (b *bridgedMesh) client(options ...kgo.Opt) *kgo.Client {
	b.Helper()
	// Without AlwaysRetryEOF, franz-go fails its buffered records if a node is killed before its first response on a connection.
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(b.node.Addr), kgo.MetadataMinAge(1e7), kgo.AlwaysRetryEOF()}, options...)...)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Close)
	return c
}

// producers returns the addresses of a topic's Dafka producers, from its configs.
func (b *bridgedMesh) producers(topic string) []string {
	b.Helper()
	configs, err := b.admin.DescribeTopicConfigs(testContext(b.T), topic)
	if err != nil {
		b.Fatal(err)
	}
	for _, c := range configs[0].Configs {
		if c.Key == "dafka.producers" && c.MaybeValue() != "" {
			return strings.Split(c.MaybeValue(), ",")
		}
	}
	return nil
}

// describedProducers returns the producer address that topic describe shows for each partition.
func (b *bridgedMesh) describedProducers(topic string) (all []string) {
	b.Helper()
	out, err := exec.Command(node.Binary(b.T), "topic", "describe", topic, "-b", b.node.Addr, "--json").Output()
	if err != nil {
		b.Fatal(err)
	}
	var d struct {
		Partitions []struct{ DafkaProducer string }
	}
	if err := json.Unmarshal(out, &d); err != nil {
		b.Fatal(err)
	}
	for _, p := range d.Partitions {
		all = append(all, p.DafkaProducer)
	}
	return all
}

// expectInKafka checks with a Kafka consumer that a partition holds exactly the first n records of a producer.
func (b *bridgedMesh) expectInKafka(p *dafka.Producer, partition int32, n int) {
	b.Helper()
	start := map[string]map[int32]kgo.Offset{p.Topic(): {partition: kgo.NewOffset().AtStart()}}
	c := b.client(kgo.ConsumePartitions(start))
	defer c.Close()
	ctx := testContext(b.T)
	for next := 0; next < n; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			b.Fatalf("after %d records: %v", next, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(next) || r.Key != nil || string(r.Value) != string(content(p, next)) || len(r.Headers) > 0 {
				b.Fatalf("record %d is %+v", next, r)
			}
			next++
		})
	}
	ends, err := kadm.NewClient(c).ListEndOffsets(ctx, p.Topic())
	if err != nil {
		b.Fatal(err)
	}
	if end, _ := ends.Lookup(p.Topic(), partition); end.Offset != int64(n) {
		b.Errorf("partition %d ends at %d, want %d", partition, end.Offset, n)
	}
}

// flush waits until the broker has acknowledged everything.
func (b *bridgedMesh) flush(p *dafka.Producer) {
	b.Helper()
	if err := p.Flush(testContext(b.T)); err != nil {
		b.Fatal(err)
	}
}

// Records of Dafka producers appear in Kafka topics. Each producer gets its own partition, and keeps it across
// broker restarts and crashes.
func TestBridgeGivesEachProducerAPartition(t *testing.T) {
	b := newBridgedMesh(t)
	first := b.producer("letters")
	b.publish(first, 0, 1000)
	b.flush(first)
	b.expectInKafka(first, 0, 1000)

	second := b.producer("letters")
	b.publish(second, 0, 10)
	b.flush(second)
	other := b.producer("parcels")
	b.publish(other, 0, 10)
	b.flush(other)
	if got, want := b.producers("letters"), []string{first.Address(), second.Address()}; !slices.Equal(got, want) {
		t.Errorf("letters has the producers %v, want %v", got, want)
	}
	if got, want := b.describedProducers("letters"), []string{first.Address(), second.Address()}; !slices.Equal(got, want) {
		t.Errorf("letters is described with %v, want %v", got, want)
	}
	b.expectInKafka(second, 1, 10)
	b.expectInKafka(other, 0, 10)

	b.node.Stop()
	b.publish(first, 1000, 500)
	b.node.Again()
	b.flush(first)
	b.publish(second, 10, 5000)
	b.node.Kill()
	b.publish(second, 5010, 100)
	third := b.producer("letters")
	b.publish(third, 0, 7)
	b.node.Again()
	b.flush(second)
	b.flush(third)
	if got, want := b.producers("letters"), []string{first.Address(), second.Address(), third.Address()}; !slices.Equal(got, want) {
		t.Errorf("letters has the producers %v, want %v", got, want)
	}
	b.expectInKafka(first, 0, 1500)
	b.expectInKafka(second, 1, 5110)
	b.expectInKafka(third, 2, 7)

	// Dafka consumers get all records, although the producers no longer hold any.
	for _, p := range []*dafka.Producer{first, second, third, other} {
		if err := p.Close(testContext(t)); err != nil {
			t.Error(err)
		}
	}
	b.expect(b.consumer("parcels"), other, 0, 10)
	c := b.consumer("letters")
	got := map[string]uint64{}
	for range 1500 + 5110 + 7 {
		r, err := c.Next(testContext(t))
		if err != nil {
			t.Fatal(err, got)
		}
		if r.Sequence != got[r.Producer] {
			t.Fatalf("%s comes after %d records", r.Content, got[r.Producer])
		}
		got[r.Producer]++
	}
}

// Kafka producers cannot write to a topic of Dafka producers, and clients cannot change its partition assignment. A
// deleted topic starts over.
func TestBridgedTopicRejectsKafkaProducers(t *testing.T) {
	b := newBridgedMesh(t)
	p := b.producer("letters")
	b.publish(p, 0, 10)
	b.flush(p)

	c := b.client(kgo.TransactionalID("t"))
	plain := b.client()
	if err := plain.ProduceSync(testContext(t), &kgo.Record{Topic: "letters", Value: []byte("x")}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a Kafka producer: %v", err)
	}
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := c.ProduceSync(testContext(t), &kgo.Record{Topic: "letters", Value: []byte("x")}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a transaction: %v", err)
	}
	if err := c.EndTransaction(testContext(t), kgo.TryAbort); err != nil {
		t.Errorf("the transaction cannot end: %v", err)
	}
	altered, err := b.admin.AlterTopicConfigs(testContext(t), []kadm.AlterConfig{{Name: "dafka.producers", Value: kadm.StringPtr("A")}}, "letters")
	if err != nil || !errors.Is(altered[0].Err, kerr.InvalidConfig) {
		t.Errorf("the producers were altered: %v, %v", altered, err)
	}
	b.publish(p, 10, 5)
	b.flush(p)
	b.expectInKafka(p, 0, 15)

	// Deleting the topic deletes its records, and it is not recreated for producers that have stopped publishing.
	if err := p.Close(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := b.admin.DeleteTopic(testContext(t), "letters"); err != nil {
		t.Fatal(err)
	}
	again := b.producer("letters")
	b.publish(again, 0, 3)
	b.flush(again)
	// A late HEAD from p may assign it a partition again.
	at := slices.Index(b.producers("letters"), again.Address())
	b.expectInKafka(again, int32(at), 3)
}

// Dafka producers cannot write to topics that have records of Kafka producers.
func TestBridgeRejectsExistingKafkaTopics(t *testing.T) {
	b := newBridgedMesh(t, "dafka.max.partitions=2")
	if _, err := b.admin.CreateTopic(testContext(t), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	b.node.CLI().WithInput("one\n").Run("produce orders")
	var rejected []*dafka.Producer
	for _, topic := range []string{"orders", "__consumer_offsets", "no topic", "letters", "letters", "letters"} {
		p := b.producer(topic)
		b.publish(p, 0, 1)
		if topic == "letters" && len(rejected) < 5 {
			b.flush(p)
		}
		rejected = append(rejected, p)
	}
	b.await("the other producers are rejected", func() bool { return len(b.producers("letters")) == 2 })
	topics, err := b.admin.ListTopics(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := topics.Names(), []string{"letters", "orders"}; !slices.Equal(got, want) {
		t.Errorf("topics are %v, want %v", got, want)
	}
	ends, err := b.admin.ListEndOffsets(testContext(t), "orders")
	if err != nil {
		t.Fatal(err)
	}
	if end, _ := ends.Lookup("orders", 0); end.Offset != 1 {
		t.Errorf("orders ends at %d", end.Offset)
	}
	for _, i := range []int{0, 1, 2, 5} {
		if n, _ := rejected[i].Unacked(); n != 1 {
			t.Errorf("a record on %s was acknowledged", rejected[i].Topic())
		}
	}
}

// A producer beyond dafka.max.partitions is rejected, and the earlier ones are not.
func TestBridgeEnforcesMaxPartitions(t *testing.T) {
	at := node.FreeAddr(t)
	b := newBridgedMesh(t, "dafka.max.partitions=2", "http.listen="+at)
	for range 2 {
		p := b.producer("letters")
		b.publish(p, 0, 1)
		b.flush(p)
	}
	third := b.producer("letters")
	b.publish(third, 0, 1)
	b.await("the third producer is rejected", func() bool {
		r, err := http.Get("http://" + at + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		page, err := io.ReadAll(r.Body)
		return err == nil && !strings.Contains(string(page), "\nbarnabas_bridge_refused_messages_total 0\n")
	})
	if n, _ := third.Unacked(); n != 1 || len(b.producers("letters")) != 2 {
		t.Errorf("%d records of the third producer are unacknowledged, %v", n, b.producers("letters"))
	}
}

// Dafka consumers get the committed records of Kafka topics, and an empty record for each marker or aborted record.
func TestBridgePublishesCommittedRecords(t *testing.T) {
	b := newBridgedMesh(t)
	plain, c := b.client(), b.client(kgo.TransactionalID("t"))
	if _, err := b.admin.CreateTopic(testContext(t), 1, 1, map[string]*string{"dafka.publish": kadm.StringPtr("true")}, "orders"); err != nil {
		t.Fatal(err)
	}
	early := b.consumer("orders")
	produce(t, plain, "a", "b")
	transaction(t, c, kgo.TryCommit, "c", "d")
	transaction(t, c, kgo.TryAbort, "e")
	b.await("the marker is written", func() bool {
		ends, err := b.admin.ListCommittedOffsets(testContext(t), "orders")
		end, _ := ends.Lookup("orders", 0)
		return err == nil && end.Offset == 7
	})
	produce(t, plain, "f")
	want := []string{"a", "b", "c", "d", "", "", "", "f"}
	address := b.expectContents(early, 0, want...)

	b.node.Stop()
	b.node.Again()
	produce(t, plain, "g")
	b.expectContents(early, 8, "g")
	b.node.Kill()
	b.node.Again()
	produce(t, plain, "h")
	b.expectContents(early, 9, "h")
	late := b.consumer("orders")
	if again := b.expectContents(late, 0, append(want, "g", "h")...); again != address {
		t.Errorf("the producer was %s and is %s", address, again)
	}

	if got := b.describedProducers("orders"); !slices.Equal(got, []string{address}) {
		t.Errorf("orders is described with %v, want %s", got, address)
	}

	// Nothing is published after dafka.publish is turned off.
	if _, err := b.admin.AlterTopicConfigs(testContext(t), []kadm.AlterConfig{{Name: "dafka.publish", Value: kadm.StringPtr("false")}}, "orders"); err != nil {
		t.Fatal(err)
	}
	produce(t, plain, "i")
	p := b.producer("others")
	b.publish(p, 0, 1)
	b.flush(p)
	for _, s := range []*dafka.Consumer{early, late} {
		if lag := s.Lag(); len(lag) > 0 {
			t.Errorf("records are still being published: %v", lag)
		}
	}
}

func produce(t *testing.T, c *kgo.Client, values ...string) {
	t.Helper()
	for _, v := range values {
		if err := c.ProduceSync(testContext(t), &kgo.Record{Topic: "orders", Key: []byte("key"), Value: []byte(v)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func transaction(t *testing.T, c *kgo.Client, end kgo.TransactionEndTry, values ...string) {
	t.Helper()
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	produce(t, c, values...)
	if err := c.EndTransaction(testContext(t), end); err != nil {
		t.Fatal(err)
	}
}

// expectContents consumes records with the given contents from a single producer, and returns its address.
func (b *bridgedMesh) expectContents(c *dafka.Consumer, first int, want ...string) (address string) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), waitTimeout)
	defer cancel()
	for i, w := range want {
		r, err := c.Next(ctx)
		if err != nil {
			b.Fatalf("record %d: %v, lag %v", first+i, err, c.Lag())
		}
		if r.Sequence != uint64(first+i) || string(r.Content) != w || address != "" && r.Producer != address {
			b.Fatalf("record %d is %+v, want %q", first+i, r, w)
		}
		address = r.Producer
	}
	return address
}

// If the broker is killed while producers publish, each record still ends up in Kafka once, at the offset that
// equals its sequence.
func TestBridgeStoresRecordsOnceAcrossKills(t *testing.T) {
	b := newBridgedMesh(t)
	const each = 20_000
	var producers []*dafka.Producer
	var publishing sync.WaitGroup
	ctx := testContext(t)
	for i := range 3 {
		p := b.producer(fmt.Sprintf("topic-%d", i/2))
		producers = append(producers, p)
		publishing.Go(func() {
			for i := range each {
				if _, err := p.Publish(ctx, content(p, i)); err != nil {
					t.Error(err)
					return
				}
				if n, _ := p.Unacked(); n > 2000 { // Pace the producer, so that the kills hit records in flight.
					if err := p.Flush(ctx); err != nil {
						t.Error(err)
						return
					}
				}
			}
		})
	}
	for round := range node.Rounds(t, 3) {
		stored := uint64(min(each, 2000*(round+1)))
		b.await("records are stored", func() bool { return b.endOffset(producers[0]) >= stored })
		b.node.Kill()
		b.node.Again()
	}
	publishing.Wait()
	for _, p := range producers {
		b.flush(p)
		b.expectInKafka(p, int32(slices.Index(b.producers(p.Topic()), p.Address())), each)
	}
}

// endOffset returns how many of a producer's records the broker has.
func (b *bridgedMesh) endOffset(p *dafka.Producer) uint64 {
	ends, err := b.admin.ListEndOffsets(testContext(b.T), p.Topic())
	if err != nil {
		b.Fatal(err)
	}
	partition := slices.Index(b.producers(p.Topic()), p.Address())
	end, _ := ends.Lookup(p.Topic(), int32(partition))
	return uint64(max(0, end.Offset))
}

// Dafka consumers skip records that were deleted in Kafka, and are notified of the gap.
func TestBridgedRecordsDeleted(t *testing.T) {
	b := newBridgedMesh(t)
	p := b.producer("letters")
	b.publish(p, 0, 100)
	b.flush(p)
	var upTo kadm.Offsets
	upTo.AddOffset("letters", 0, 60, -1)
	deleted, err := b.admin.DeleteRecords(testContext(t), upTo)
	if err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted.Error())
	}
	b.publish(p, 100, 10)
	b.flush(p)
	var skipped []dafka.Skipped
	var mu sync.Mutex
	c, err := dafka.NewConsumer(dafka.ConsumerOptions{Config: &b.config, Skipped: func(s dafka.Skipped) {
		mu.Lock()
		defer mu.Unlock()
		skipped = append(skipped, s)
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close(canceledContext()) })
	if err := c.Subscribe("letters"); err != nil {
		t.Fatal(err)
	}
	b.expect(c, p, 60, 50)
	mu.Lock()
	defer mu.Unlock()
	if len(skipped) != 1 || skipped[0].From != 0 || skipped[0].To != 60 {
		t.Errorf("skipped ranges are %v", skipped)
	}
}

// Empty and large records pass the bridge unchanged.
func TestBridgePassesEmptyAndLargeRecords(t *testing.T) {
	b := newBridgedMesh(t)
	p := b.producer("sizes")
	sizes := []int{0, 1, 4 << 10, 4<<10 + 1, 1 << 20, 0, 8 << 20, 3}
	for i, n := range sizes {
		if _, err := p.Publish(testContext(t), bytes.Repeat([]byte{byte(i)}, n)); err != nil {
			t.Fatal(err)
		}
	}
	b.flush(p)
	k := b.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"sizes": {0: kgo.NewOffset().AtStart()}}), kgo.FetchMaxPartitionBytes(16<<20))
	var records []*kgo.Record
	for len(records) < len(sizes) {
		fetches := k.PollFetches(testContext(t))
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		records = append(records, fetches.Records()...)
	}
	c := b.consumer("sizes")
	if err := p.Close(testContext(t)); err != nil {
		t.Fatal(err)
	}
	for i, n := range sizes {
		r, err := c.Next(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		want := bytes.Repeat([]byte{byte(i)}, n)
		if !bytes.Equal(r.Content, want) || !bytes.Equal(records[i].Value, want) || records[i].Value == nil || records[i].Offset != int64(i) {
			t.Errorf("record %d has %d bytes for Dafka, %d for Kafka at %d; want %d", i, len(r.Content), len(records[i].Value), records[i].Offset, n)
		}
	}
}

// The records that a new producer publishes while its partition is being assigned are not dropped, because producers
// of the C implementation cannot resend them.
func TestBridgeKeepsRecordsDuringAssignment(t *testing.T) {
	b := newBridgedMesh(t)
	x := b.rawPeer() // This peer never responds to a FETCH.
	x.awaitSubscribed("M")
	var all []zmtp.Message
	for i := range uint64(3000) {
		for _, topic := range []string{"letters", "parcels"} {
			m := rfc46.Message{Kind: rfc46.Record, Topic: []byte(topic), Address: []byte("X"), Subject: []byte(topic), Sequence: i}
			all = append(all, zmtp.Message{rfc46.Append(nil, &m), fmt.Appendf(nil, "%d", i)})
		}
	}
	if _, err := x.publisher.SendWait(testContext(t), all); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"letters", "parcels"} {
		b.await("all is stored", func() bool { return len(b.producers(topic)) == 1 })
		c := b.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
		for next := int64(0); next < 3000; {
			fetches := c.PollFetches(testContext(t))
			if err := fetches.Err(); err != nil {
				t.Fatalf("%s: %d records: %v", topic, next, err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if r.Offset != next || string(r.Value) != strconv.FormatInt(next, 10) {
					t.Fatalf("record %d is %+v", next, r)
				}
				next++
			})
		}
	}
}

// A peer that floods the broker with topic names cannot exceed the partition limit or disturb other producers.
func TestBridgeSurvivesTopicFlood(t *testing.T) {
	b := newBridgedMesh(t, "dafka.max.partitions=20")
	p := b.producer("letters")
	b.publish(p, 0, 10)
	b.flush(p)
	x := b.rawPeer()
	x.awaitSubscribed("M", "H")
	names := []string{"bad name %d", "__internal%d", "good-%d", "letters", strings.Repeat("long", 60) + "%d"}
	for i := range 3000 {
		for _, name := range names {
			if strings.Contains(name, "%") {
				name = fmt.Sprintf(name, i)
			}
			m := rfc46.Message{Kind: rfc46.Head, Topic: []byte(name), Address: fmt.Appendf(nil, "X%d", i), Subject: []byte(name), Sequence: 5}
			x.publisher.Send(rfc46.Append(nil, &m))
			x.publisher.Send([]byte("M\x00\x07"))
		}
	}
	b.await("all partitions are assigned", func() bool {
		topics, err := b.admin.ListTopics(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		for _, d := range topics {
			n += len(d.Partitions)
			if !strings.HasPrefix(d.Topic, "good-") && d.Topic != "letters" && !strings.HasPrefix(d.Topic, "long") {
				t.Fatalf("there is a topic %s", d.Topic)
			}
		}
		if n > 20 {
			t.Fatalf("there are %d partitions", n)
		}
		return n == 20
	})
	b.publish(p, 10, 1000)
	b.flush(p)
	b.expectInKafka(p, 0, 1010)
}

// A Dafka consumer gets every record of a published topic once and in order, even if the broker is killed.
func TestPublishedTopicSurvivesBrokerKills(t *testing.T) {
	b := newBridgedMesh(t)
	c := b.client(kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(time.Millisecond))
	if _, err := b.admin.CreateTopic(testContext(t), 1, 1, map[string]*string{"dafka.publish": kadm.StringPtr("true")}, "orders"); err != nil {
		t.Fatal(err)
	}
	const all = 30_000
	var producing sync.WaitGroup
	producing.Go(func() {
		ctx := testContext(t)
		for i := range all {
			c.Produce(ctx, kgo.StringRecord(strconv.Itoa(i)), func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
			if i%1000 == 0 || i == all-1 {
				if err := c.Flush(ctx); err != nil {
					t.Error(err)
				}
			}
		}
	})
	defer producing.Wait()
	consumer := b.consumer("orders")
	kills := node.Rounds(t, 3)
	for i := range all {
		r, err := consumer.Next(testContext(t))
		if err != nil {
			t.Fatalf("record %d: %v, lag %v", i, err, consumer.Lag())
		}
		if r.Sequence != uint64(i) || string(r.Content) != strconv.Itoa(i) {
			t.Fatalf("record %d is %+v", i, r)
		}
		if i%(all/(kills+1)) == 999 {
			b.node.Kill()
			b.node.Again()
		}
	}
}
