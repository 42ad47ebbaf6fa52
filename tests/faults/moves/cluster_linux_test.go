//go:build integration

package moves

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

// waitTimeout bounds each wait. Only a failing test reaches it.
const waitTimeout = 2 * time.Minute

const voterID = 100

// brokers have the IDs 1, 2, … A test can stop them in any combination, because the only voter is another, drained node.
// Their start, stop and kill return once clients see the change.
type brokers struct {
	*node.Cluster
	t        *testing.T
	requests kmsg.Requestor // A connection to the voter.
}

// newBrokers starts only the voter. The options apply to all nodes.
func newBrokers(t *testing.T, options ...string) *brokers {
	options = append([]string{"broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=200", "cluster.balancer.delay.ms=0"}, options...)
	c := &brokers{Cluster: node.NewCluster(t, options...), t: t}
	c.StopsCleanly = true
	c.CLI = c.Join(voterID).CLI().WithTimeout(waitTimeout)
	c.requests = c.client().SeedBrokers()[0]
	return c
}

func (c *brokers) count() int { return len(c.IDs()) - 1 }

// add starts a broker with the next ID.
func (c *brokers) add(options ...string) {
	id := c.count() + 1
	c.Join(id, append(options, "process.roles=broker")...)
	c.awaitListed(id, true)
	if id == 1 {
		c.Run("cluster drain --yes", fmt.Sprint(voterID))
	}
}

func (c *brokers) growTo(count int) {
	for c.count() < count {
		c.add()
	}
}

func (c *brokers) start(ids ...int) {
	c.Launch(ids...)
	for _, id := range ids {
		c.awaitListed(id, true)
	}
}

func (c *brokers) stop(id int) {
	c.Stop(id)
	c.awaitListed(id, false)
}

func (c *brokers) kill(id int) {
	c.Kill(id)
	c.awaitListed(id, false)
}

func (c *brokers) awaitListed(id int, want bool) {
	c.await(fmt.Sprintf("broker %d to be listed: %t", id, want), func() bool {
		return want == slices.ContainsFunc(c.metadata().Brokers, func(b kmsg.MetadataResponseBroker) bool { return int(b.NodeID) == id })
	})
}

func (c *brokers) client(options ...kgo.Opt) *kgo.Client {
	return newClient(c.t, c.Node(voterID), options...)
}

func newClient(t *testing.T, seed *node.Node, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(seed.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(20 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1), kgo.DisableClientMetrics(),
	}, options...)...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// metadata asks the voter, because a broker or the client's cache could be behind.
func (c *brokers) metadata() *kmsg.MetadataResponse {
	r, err := kmsg.NewPtrMetadataRequest().RequestWith(c.t.Context(), c.requests)
	must(c.t, err)
	return r
}

// partitions returns the partitions of a topic.
func (c *brokers) partitions(topic string) []kmsg.MetadataResponseTopicPartition {
	for _, t := range c.metadata().Topics {
		if *t.Topic == topic {
			return t.Partitions
		}
	}
	return nil
}

// inSyncOn counts a broker's in-sync replicas of a topic.
func (c *brokers) inSyncOn(id int32, topic string) (n int) {
	for _, p := range c.partitions(topic) {
		if slices.Contains(p.ISR, id) {
			n++
		}
	}
	return n
}

// awaitSettled waits until each partition of a topic has a leader and that many replicas, all in sync.
func (c *brokers) awaitSettled(topic string, replicas int) {
	c.t.Helper()
	c.await("the replicas of "+topic+" to be in sync", func() bool {
		return !slices.ContainsFunc(c.partitions(topic), func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader < 0 || len(p.Replicas) != replicas || len(p.ISR) != replicas
		})
	})
}

func (c *brokers) await(what string, isDone func() bool) {
	c.t.Helper()
	for end := time.Now().Add(waitTimeout); !isDone(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("timed out waiting for %s:\n%s", what, c.status())
		}
	}
}

func (c *brokers) status() string {
	out, _ := c.Try("cluster status") // The output includes the error.
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
