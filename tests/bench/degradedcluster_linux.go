package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	brokerPort, controllerPort = 9092, 9093
	steadyTopic                = "steady"
	// settleTimeout is long enough for Kafka to create 10,000 partitions.
	settleTimeout = 10 * time.Minute
)

// degradedBench has three racks, and a volume and a host for each node. The first three vote.
type degradedBench struct {
	cloudBench
	network    packetNetwork
	client     *kgo.Client // Its seed brokers are the nodes, in order.
	partitions int32
}

func rackOf(id int32) int32 { return id % clusterSize }

// start starts the nodes and creates the topic. The caller must call remove.
func (c *degradedBench) start(ctx context.Context, s degradedSystem, nodes int32) (err error) {
	if err := c.network.create(1 + nodes); err != nil {
		return err
	}
	for id := int32(1); id <= nodes; id++ {
		if err := c.addNode(filepath.Join(*dir, fmt.Sprintf("%s-%d-of-%d", s.name, id, nodes)), id); err != nil {
			return err
		}
	}
	if c.client, err = c.newClient(); err != nil {
		return err
	}
	return c.createSteadyTopic(ctx)
}

func (c *degradedBench) addNode(home string, id int32) error {
	v := &volume{dir: filepath.Join(home, "volume")}
	c.volumes = append(c.volumes, v)
	if err := v.create("ext4"); err != nil {
		return err
	}
	v.throttled.Store(false)
	var voters []string
	for voter := int32(1); voter <= clusterSize; voter++ {
		voters = append(voters, fmt.Sprintf("%d@%s:%d", voter, hostAddress(voter), controllerPort))
	}
	addr := fmt.Sprint(hostAddress(id), ":", brokerPort)
	roles, listeners := "broker", "PLAINTEXT://"+addr
	if id <= clusterSize {
		roles, listeners = "broker,controller", fmt.Sprintf("%s,CONTROLLER://%s:%d", listeners, hostAddress(id), controllerPort)
	}
	log, err := os.Create(filepath.Join(home, "node.log"))
	if err != nil {
		return err
	}
	c.scope.Cleanup(func() { log.Close() })
	n := c.addMember(addr, 0, 0, fmt.Sprint("broker.rack=rack", rackOf(id)), "process.roles="+roles, "log.dirs="+filepath.Join(v.dir, "data"),
		"controller.quorum.voters="+strings.Join(voters, ","), "listeners="+listeners, "advertised.listeners="+listeners)
	n.Namespace, n.Wrap = c.network.namespaces[id], logTo(log)
	n.Launch()
	return nil
}

// newClient returns a client that refreshes metadata as soon as Java's does. With franz-go's default, even a quick
// failover can take 5 s.
func (c *degradedBench) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(c.Seeds()...), kgo.Dialer(c.network.dial), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.DefaultProduceTopic(steadyTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(1<<20))...)
}

// createSteadyTopic creates the topic once all nodes have registered, and writes to each partition.
func (c *degradedBench) createSteadyTopic(ctx context.Context) error {
	admin := kadm.NewClient(c.client)
	// Kafka limits the records of one metadata operation.
	const step = 5000
	err := retryUntilSettled(ctx, func() error {
		m, err := admin.Metadata(ctx)
		if err != nil || len(m.Brokers) < c.size() {
			return errors.Join(err, errors.New("a broker has not registered"))
		}
		switch have := int32(len(m.Topics[steadyTopic].Partitions)); have {
		case c.partitions:
			return nil
		case 0:
			_, err = admin.CreateTopic(ctx, min(step, c.partitions), clusterSize, map[string]*string{"min.insync.replicas": new("2")}, steadyTopic)
		default:
			_, err = admin.UpdatePartitions(ctx, int(min(have+step, c.partitions)), steadyTopic)
		}
		return errors.Join(err, errors.New("partitions are missing"))
	})
	if err == nil {
		err = c.settle(ctx)
	}
	if err != nil {
		return err
	}
	var records []*kgo.Record
	for p := range c.partitions {
		records = append(records, &kgo.Record{Partition: p})
	}
	return c.client.ProduceSync(ctx, records...).FirstErr()
}

func retryUntilSettled(ctx context.Context, try func() error) error {
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		if err := try(); err == nil || ctx.Err() != nil || time.Since(began) > settleTimeout {
			return err
		}
	}
}

// partitionsAt returns one node's metadata of the topic.
func (c *degradedBench) partitionsAt(ctx context.Context, id int32) ([]kmsg.MetadataResponseTopicPartition, error) {
	q := kmsg.NewPtrMetadataRequest()
	q.Topics = []kmsg.MetadataRequestTopic{{Topic: new(steadyTopic)}}
	m, err := q.RequestWith(ctx, c.client.SeedBrokers()[id-1])
	if err != nil || len(m.Topics) == 0 || len(m.Topics[0].Partitions) != int(c.partitions) {
		return nil, errors.Join(err, fmt.Errorf("node %d does not list all partitions", id))
	}
	return m.Topics[0].Partitions, nil
}

// settle waits until all nodes report full ISRs, and elects the preferred leaders.
func (c *degradedBench) settle(ctx context.Context) error {
	return retryUntilSettled(ctx, func() error {
		for i := range int32(c.size()) {
			partitions, err := c.partitionsAt(ctx, i+1)
			if err != nil {
				return err
			}
			for _, p := range partitions {
				if len(p.ISR) != clusterSize {
					return fmt.Errorf("partition %d has the ISR %v", p.Partition, p.ISR)
				}
				if p.Leader != p.Replicas[0] {
					_, err := kadm.NewClient(c.client).ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
					return errors.Join(err, fmt.Errorf("partition %d is not led by its preferred replica", p.Partition))
				}
			}
		}
		return nil
	})
}

func (c *degradedBench) activeController(ctx context.Context) (id int32, err error) {
	err = retryUntilSettled(ctx, func() (err error) {
		id, _, err = describeQuorum(ctx, c.client)
		return err
	})
	return id, err
}

// heal ends all faults of the network and the volumes. It also lifts the volumes' limits, to save time between rows.
func (c *degradedBench) heal() {
	c.network.fault.Store(nil)
	for _, v := range c.volumes {
		v.throttled.Store(false)
		v.hung.Store(false)
		v.slow.Store(false)
	}
}

// restart starts a node again, which may be running or have been killed.
func (c *degradedBench) restart(ctx context.Context, id int32) error {
	c.Stop(int(id))
	c.Node(int(id)).Launch()
	return retryUntilSettled(ctx, func() error {
		_, err := c.partitionsAt(ctx, id)
		return err
	})
}

func (c *degradedBench) remove() {
	c.heal()
	if c.client != nil {
		c.client.Close()
	}
	c.cloudBench.remove()
	c.network.remove()
}
