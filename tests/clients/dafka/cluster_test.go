//go:build integration

package dafka

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// metric returns the value of a metric without labels.
func metric(t *testing.T, address, name string) float64 {
	t.Helper()
	r, err := http.Get("http://" + address + "/metrics")
	must(t, err)
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	must(t, err)
	_, rest, _ := strings.Cut(string(body), "\n"+name+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	must(t, err)
	return value
}

// bridgedCluster is a mesh with three brokers in it.
type bridgedCluster struct {
	*bridgedMesh
	brokers *node.Cluster
}

func newBridgedCluster(m *mesh, options ...string) *bridgedCluster {
	c := node.NewCluster(m.T, append([]string{"dafka.enable=true", "dafka.config=" + m.configFile(), "cluster.balancer=off"}, options...)...)
	c.Bootstrap(3)
	for id := 1; id <= 3; id++ {
		c.Add(id)
	}
	c.Launch(1, 2, 3)
	c.AwaitHealthy(waitTimeout)
	b := &bridgedCluster{&bridgedMesh{mesh: m, node: c.Node(1)}, c}
	b.admin = kadm.NewClient(b.client())
	return b
}

// awaitPartition waits until a topic's partition 0 has a leader and the given number of replicas, all of them in sync.
func (b *bridgedCluster) awaitPartition(topic string, replicas int) (p kadm.PartitionDetail) {
	b.await("the replicas are in sync", func() bool {
		topics, _ := b.admin.ListTopics(testContext(b.T), topic)
		p = topics[topic].Partitions[0]
		return p.Leader > 0 && len(p.ISR) == replicas && len(p.Replicas) == replicas
	})
	return p
}

// moveOffLeader takes the replica of a topic's partition 0 from its leader.
func (b *bridgedCluster) moveOffLeader(topic string) {
	p := b.awaitPartition(topic, 3)
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign(topic, 0, slices.DeleteFunc(p.Replicas, func(id int32) bool { return id == p.Leader }))
	b.await("the move begins", func() bool {
		r, err := b.admin.AlterPartitionAssignments(testContext(b.T), move)
		return err == nil && r.Error() == nil
	})
	b.awaitPartition(topic, 2)
}

// Records flow in both directions while each node is killed and while partitions move.
func TestBridgeSurvivesFailoversAndMoves(t *testing.T) {
	m := newMesh(t)
	m.config.Producer.HeadInterval = time.Second
	b := newBridgedCluster(m)
	b.brokers.Run("topic create orders --partitions 1 -c dafka.publish=true")
	orders := b.consumer("orders", func(c *dafka.Config) { c.Consumer.Reset = dafka.Latest })
	sensor, kafka := b.producer("sensors"), b.client(kgo.DefaultProduceTopic("orders"), kgo.UnknownTopicRetries(-1))
	loading, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	var produced kgo.FirstErrPromise
	sent := 0
	load.Go(func() {
		for ; loading.Err() == nil; sent++ {
			if _, err := sensor.Publish(t.Context(), content(sensor, sent)); err != nil {
				t.Error(err)
			}
			kafka.Produce(t.Context(), kgo.StringRecord(fmt.Sprint(sent)), produced.Promise())
			time.Sleep(20 * time.Millisecond)
		}
	})
	for i := range node.Rounds(t, 3) {
		id, leader := 1+i%3, b.awaitPartition("sensors", 3).Leader
		b.brokers.Kill(id)
		killed := time.Now()
		time.Sleep(100 * time.Millisecond)
		b.flush(sensor)
		t.Logf("node %d was killed while node %d led: acknowledged after %v", id, leader, time.Since(killed))
		b.brokers.Launch(id)
		b.brokers.AwaitHealthy(waitTimeout)
	}
	b.moveOffLeader("sensors")
	b.moveOffLeader("orders")
	stop()
	load.Wait()
	must(t, kafka.Flush(testContext(t)))
	must(t, produced.Err())
	b.finish(sensor)
	b.expectInKafka(sensor, 0, sent)
	b.expect(b.consumer("sensors"), sensor, 0, sent)
	for i, ctx := 0, testContext(t); i < sent; i++ {
		if r, err := orders.Next(ctx); err != nil || string(r.Content) != fmt.Sprint(i) {
			t.Fatalf("order %d of %d is %+v: %v", i, sent, r, err)
		}
	}
}

func TestBridgeOnThreeNodes(t *testing.T) {
	m := newMesh(t)
	m.config.GapTimeout = time.Second
	// This producer's first records are in a store that the cluster never sees.
	late, s := m.producer("late"), m.store(vfs.NewMem())
	m.publish(late, 0, 10)
	m.flush(late)
	m.closeStore(s)
	b := newBridgedCluster(m, "num.partitions=2", "min.insync.replicas=3")

	t.Log("a Kafka consumer subscribes first")
	b.client(kgo.ConsumeTopics("letters"), kgo.AllowAutoTopicCreation())
	b.awaitPartition("letters", 3)
	var p *dafka.Producer
	for i := range int32(3) {
		p = b.producer("letters")
		b.publish(p, 0, 10)
		b.flush(p)
		b.expectInKafka(p, i, 10)
	}

	t.Log("a replicated partition begins after lost records, once their store is removed")
	b.publish(late, 10, 10)
	time.Sleep(2 * m.config.GapTimeout)
	b.expectUnacked(late, 10)
	m.removeStore(s.Address())
	b.flush(late)

	t.Log("records are acknowledged only when they are committed")
	follower := 1 + int(b.awaitPartition("late", 3).Leader)%3
	b.brokers.Kill(follower)
	b.publish(late, 20, 10)
	b.expectUnacked(late, 10)
	b.brokers.Launch(follower)
	b.flush(late)
	b.brokers.AwaitHealthy(waitTimeout)

	t.Log("the cluster counts as one store")
	p = b.producer("twice", func(c *dafka.Config) { c.Producer.MinAcks = 2 })
	b.publish(p, 0, 10)
	b.awaitPartition("twice", 3)
	b.expectInKafka(p, 0, 10)
	b.moveOffLeader("twice")
	b.expectUnacked(p, 10)
	b.store(vfs.NewMem())
	b.flush(p)
}

// expectUnacked gives stores a moment in which they must not acknowledge.
func (m *mesh) expectUnacked(p *dafka.Producer, want int) {
	m.Helper()
	time.Sleep(time.Second)
	if n, _ := p.Unacked(); n != want {
		m.Errorf("%d records on %s are unacknowledged, want %d", n, p.Topic(), want)
	}
}

func TestMeshActsAsItsPrincipal(t *testing.T) {
	b := newBridgedCluster(newMesh(t),
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS", "dafka.principal=User:mesh")
	rule := func(o kadm.ACLOperation) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:mesh").AllowHosts("*").Topics("letters", "orders").ResourcePatternType(kadm.ACLPatternLiteral).Operations(o)
	}
	allow := func(o kadm.ACLOperation) {
		_, err := b.admin.CreateACLs(testContext(t), rule(o))
		must(t, err)
	}
	b.brokers.Run("topic create orders --partitions 1 -c dafka.publish=true")
	durable := func(dir string) func(*dafka.Config) { return func(c *dafka.Config) { c.Producer.Dir = dir } }(t.TempDir())
	p := b.producer("letters", durable)
	b.publish(p, 0, 10)
	for _, o := range []kadm.ACLOperation{kadm.OpWrite, kadm.OpCreate} {
		b.expectUnacked(p, 10)
		allow(o)
	}
	b.finish(p)
	p = b.producer("letters", durable) // Its check for a rollback needs no Read.
	b.publish(p, 10, 10)
	b.finish(p)

	letters, orders := b.consumer("letters"), b.consumer("orders")
	b.brokers.WithInput("secret\n").Run("produce orders")
	for _, c := range []*dafka.Consumer{letters, orders} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		if r, err := c.Next(ctx); err == nil {
			t.Errorf("the mesh reads %+v", r)
		}
		cancel()
	}
	allow(kadm.OpRead)
	p = b.producer("letters", durable)
	b.expect(letters, p, 0, 20)
	_, err := orders.Next(testContext(t))
	must(t, err)

	_, err = b.admin.DeleteACLs(testContext(t), rule(kadm.OpWrite))
	must(t, err)
	next := 20
	b.await("the mesh may not write any more", func() bool {
		b.publish(p, next, 1)
		next++
		n, _ := p.Unacked()
		return n > 100
	})
}
