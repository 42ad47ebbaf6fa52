//go:build integration

package zones

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// stepTimeout is the timeout for any step on a busy machine.
const stepTimeout = 2 * time.Minute

// region is the racks of a cluster with the manual's settings. Only the delays are shorter.
type region struct {
	*node.Cluster
	t      *testing.T
	racks  []string // By node ID, from 1.
	client *kgo.Client
}

func newRegion(t *testing.T) *region {
	c := node.NewCluster(t,
		"broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500", "leader.imbalance.check.interval.seconds=2", "cluster.balancer.delay.ms=1000",
		"replica.replacement.delay.ms=10000", "replica.replacement.rack.delay.ms=10000", "offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6")
	c.Bootstrap(3)
	return &region{Cluster: c, t: t}
}

// add starts a node in each of the racks, all at once.
func (c *region) add(racks ...string) {
	for _, rack := range racks {
		disk := node.MountTmpfs(c.t, c.t.TempDir(), "4g") // The balancer acts on disk usage, so it must not see the machine's.
		c.racks = append(c.racks, rack)
		c.Add(len(c.racks), "broker.rack="+rack).Data = filepath.Join(disk, "data")
	}
	c.Launch()
	c.CLI = c.At(c.Seeds()...).WithTimeout(2 * stepTimeout) // Commands must cope with bootstrap servers that are down.
	if c.client == nil {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Seeds()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(50*time.Millisecond))
		if err != nil {
			c.t.Fatal(err)
		}
		c.client = client
		c.t.Cleanup(client.Close)
	}
}

func (c *region) nodesIn(rack string) (ids []int) {
	for i, r := range c.racks {
		if r == rack {
			ids = append(ids, i+1)
		}
	}
	return ids
}

// fill writes records of 1 kB to each partition of a topic.
func (c *region) fill(topic string, partitions int32, each int) {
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

func (c *region) await(what string, check func(placement) error) {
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
			status, _ := c.Try("cluster status")
			c.t.Fatalf("waiting until %s: %v\n%s", what, err, status)
		}
	}
}

// awaitSurvival waits until the partitions are in three racks, and the status says that the cluster has come to rest
// and survives.
func (c *region) awaitSurvival(when string) {
	c.t.Helper()
	c.await("the cluster survives any rack "+when, func(p placement) error {
		if err := p.isSpread(); err != nil {
			return err
		}
		out, err := c.Output("cluster health")
		if err != nil || !strings.Contains(out, " 0 moving: all is well\nSurvives the loss of any one rack.\n") {
			return fmt.Errorf("cluster health: %v\n%s", err, out)
		}
		return nil
	})
}
