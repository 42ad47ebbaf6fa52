//go:build integration

package zones

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// stepTimeout is the timeout for any step on a busy machine.
const stepTimeout = 2 * time.Minute

// cluster is a set of processes with the manual's settings. Only the delays are shorter.
type cluster struct {
	t      *testing.T
	seeds  []string
	nodes  []*node.Node // By id, from 1.
	racks  []string
	client *kgo.Client
}

func newCluster(t *testing.T) *cluster {
	return &cluster{t: t, seeds: []string{node.FreeAddr(t), node.FreeAddr(t), node.FreeAddr(t)}}
}

// add starts a node in each of the racks, all at once.
func (c *cluster) add(racks ...string) {
	first := len(c.nodes)
	for _, rack := range racks {
		n := node.New(c.t, fmt.Sprint("node.id=", len(c.nodes)+1), "broker.rack="+rack, "cluster.join="+strings.Join(c.seeds, ","), "cluster.bootstrap.expect=3",
			"broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500", "leader.imbalance.check.interval.seconds=2", "cluster.balancer.delay.ms=1000",
			"replica.replacement.delay.ms=10000", "replica.replacement.rack.delay.ms=10000", "offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6")
		c.mountDisk(filepath.Dir(n.Data))
		c.t.Cleanup(n.Kill) // The last nodes to stop would wait for a quorum.
		if n.Addr = node.FreeAddr(c.t); len(c.nodes) < len(c.seeds) {
			n.Addr = c.seeds[len(c.nodes)]
		}
		c.nodes, c.racks = append(c.nodes, n), append(c.racks, rack)
	}
	node.StartAll(c.nodes[first:]...)
	if c.client == nil {
		client, err := kgo.NewClient(kgo.SeedBrokers(node.Seeds(c.nodes)...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(50*time.Millisecond))
		if err != nil {
			c.t.Fatal(err)
		}
		c.client = client
		c.t.Cleanup(client.Close)
	}
}

// mountDisk gives a node a file system of its own. The balancer acts on disk usage, so it must not see the machine's.
func (c *cluster) mountDisk(dir string) {
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=4g"); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
}

func (c *cluster) each(rack string, do func(*node.Node)) {
	for i, n := range c.nodes {
		if c.racks[i] == rack {
			do(n)
		}
	}
}

// try runs a command, and returns its standard output, followed by its standard error if it fails.
func (c *cluster) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*stepTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, node.Binary(c.t), append(strings.Fields(line), "-b", strings.Join(node.Seeds(c.nodes), ","))...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out) + stderr.String(), err
	}
	return string(out), nil
}

func (c *cluster) run(line string) string {
	c.t.Helper()
	out, err := c.try(line)
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return out
}

// fill writes records of 1 kB to each partition of a topic.
func (c *cluster) fill(topic string, partitions int32, each int) {
	c.t.Helper()
	var records []*kgo.Record
	for i := range int(partitions) * each {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i) % partitions, Value: fmt.Appendf(nil, "%01000d", i)})
	}
	if err := c.client.ProduceSync(c.t.Context(), records...).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
}

// placement is what an independent client sees of the cluster.
type placement struct {
	partitions []kadm.PartitionDetail
	racks      []string
}

func (c *cluster) await(what string, check func(placement) error) {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(250 * time.Millisecond) {
		m, err := kadm.NewClient(c.client).Metadata(c.t.Context())
		if err == nil {
			p := placement{racks: c.racks}
			m.Topics.EachPartition(func(d kadm.PartitionDetail) { p.partitions = append(p.partitions, d) })
			err = check(p)
		}
		if err == nil {
			c.t.Logf("after %v: %s", time.Since(began).Round(100*time.Millisecond), what)
			return
		}
		if time.Since(began) > stepTimeout {
			status, _ := c.try("cluster status")
			c.t.Fatalf("waiting until %s: %v\n%s", what, err, status)
		}
	}
}

// awaitSurvival waits until the partitions are in three racks, and the status says that the cluster has come to rest
// and survives.
func (c *cluster) awaitSurvival(when string) {
	c.t.Helper()
	c.await("the cluster survives any rack "+when, func(p placement) error {
		if err := p.isSpread(); err != nil {
			return err
		}
		out, err := c.try("cluster health")
		if err != nil || !strings.Contains(out, " 0 moving: all is well\nSurvives the loss of any one rack.\n") {
			return fmt.Errorf("cluster health: %v\n%s", err, out)
		}
		return nil
	})
}
