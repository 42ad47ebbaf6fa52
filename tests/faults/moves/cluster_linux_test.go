//go:build integration

package moves

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

// waitTimeout bounds each wait. Only a failing test reaches it.
const waitTimeout = 2 * time.Minute

// cluster has brokers with the ids 1, 2, … that a test can stop in any combination, because the only voter is another,
// drained node.
type cluster struct {
	t        *testing.T
	voter    *node.Node
	brokers  map[int32]*node.Node
	options  []string
	requests kmsg.Requestor // A connection to the voter.
}

// newCluster starts the voter. The options apply to all nodes.
func newCluster(t *testing.T, options ...string) *cluster {
	c := &cluster{t: t, brokers: map[int32]*node.Node{}}
	c.options = append([]string{"broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=200", "cluster.balancer.delay.ms=0"}, options...)
	c.voter = node.New(t, append([]string{"node.id=100"}, c.options...)...)
	c.voter.Addr = node.FreeAddr(t)
	c.voter.Again()
	c.requests = c.client().SeedBrokers()[0]
	return c
}

// add starts a broker with the next id.
func (c *cluster) add(options ...string) {
	id := int32(len(c.brokers) + 1)
	identity := []string{fmt.Sprint("node.id=", id), "process.roles=broker", "cluster.join=" + c.voter.Addr}
	n := node.New(c.t, slices.Concat(identity, c.options, options)...)
	n.Addr, c.brokers[id] = node.FreeAddr(c.t), n
	c.start(id)
	if id == 1 {
		c.run("cluster drain 100 --yes")
	}
}

func (c *cluster) growTo(brokers int) {
	for len(c.brokers) < brokers {
		c.add()
	}
}

// start starts brokers together, and waits until clients see them.
func (c *cluster) start(ids ...int32) {
	var nodes []*node.Node
	for _, id := range ids {
		nodes = append(nodes, c.brokers[id])
	}
	node.StartAll(nodes...)
	for _, id := range ids {
		c.awaitListed(id, true)
	}
}

func (c *cluster) stop(id int32) {
	c.brokers[id].Stop()
	c.awaitListed(id, false)
}

func (c *cluster) kill(id int32) {
	c.brokers[id].Kill()
	c.awaitListed(id, false)
}

func (c *cluster) awaitListed(id int32, want bool) {
	c.await(fmt.Sprintf("broker %d to be listed: %t", id, want), func() bool {
		return want == slices.ContainsFunc(c.metadata().Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id })
	})
}

func (c *cluster) client(options ...kgo.Opt) *kgo.Client { return newClient(c.t, c.voter, options...) }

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
func (c *cluster) metadata() *kmsg.MetadataResponse {
	r, err := kmsg.NewPtrMetadataRequest().RequestWith(c.t.Context(), c.requests)
	must(c.t, err)
	return r
}

// partitions returns the partitions of a topic.
func (c *cluster) partitions(topic string) []kmsg.MetadataResponseTopicPartition {
	for _, t := range c.metadata().Topics {
		if *t.Topic == topic {
			return t.Partitions
		}
	}
	return nil
}

// inSyncOn counts a broker's in-sync replicas of a topic.
func (c *cluster) inSyncOn(id int32, topic string) (n int) {
	for _, p := range c.partitions(topic) {
		if slices.Contains(p.ISR, id) {
			n++
		}
	}
	return n
}

// awaitSettled waits until each partition of a topic has a leader and that many replicas, all in sync.
func (c *cluster) awaitSettled(topic string, replicas int) {
	c.t.Helper()
	c.await("the replicas of "+topic+" to be in sync", func() bool {
		return !slices.ContainsFunc(c.partitions(topic), func(p kmsg.MetadataResponseTopicPartition) bool {
			return p.Leader < 0 || len(p.Replicas) != replicas || len(p.ISR) != replicas
		})
	})
}

func (c *cluster) await(what string, isDone func() bool) {
	c.t.Helper()
	for end := time.Now().Add(waitTimeout); !isDone(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("timed out waiting for %s:\n%s", what, c.status())
		}
	}
}

// try runs a barnabas command, and returns all of its output.
func (c *cluster) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, node.Binary(c.t), append(strings.Fields(line), "-b", c.voter.Addr)...).CombinedOutput()
	return string(out), err
}

func (c *cluster) run(line string) {
	c.t.Helper()
	if out, err := c.try(line); err != nil {
		c.t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

func (c *cluster) status() string {
	out, _ := c.try("cluster status") // The output includes the error.
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
