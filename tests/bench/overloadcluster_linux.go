package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/cgroup"
	"github.com/barnabas-log/barnabas/tests/harness/crowd"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// overloadNode has a memory cgroup, a plaintext and a TLS listener.
type overloadNode struct {
	*node.Node
	id               int32
	memory           *cgroup.Group
	plain, encrypted crowd.Endpoint
}

// overloadBench has a new cluster for one row.
type overloadBench struct {
	overloadSystem
	cluster
	network *packetNetwork // If not nil, the only node runs on its host 1.
	nodes   []*overloadNode
	target  *overloadNode // The active controller, which also leads all partitions.
	client  *kgo.Client
}

// start starts the nodes, and waits until all have registered. The caller must call remove, also after an error.
func (c *overloadBench) start(ctx context.Context, size int, memory int64) (err error) {
	host, dial := "127.0.0.1", new(net.Dialer).DialContext
	if c.network != nil {
		host, dial = hostAddress(1), c.network.dial
	}
	addrs := make([][3]string, size) // Plaintext, TLS and controller.
	var voters []string
	for i := range addrs {
		for j := range addrs[i] {
			addrs[i][j] = fmt.Sprint(host, ":", node.FreePort(c.scope))
		}
		voters = append(voters, fmt.Sprint(i+1, "@", addrs[i][2]))
	}
	for i, a := range addrs {
		n := &overloadNode{id: int32(i + 1)}
		n.plain, n.encrypted = crowd.Endpoint{Addr: a[0], Dial: dial}, crowd.Endpoint{Addr: a[1], Dial: dial, TLS: c.tls}
		listeners := fmt.Sprintf("PLAINTEXT://%s,SSL://%s", a[0], a[1])
		if err := c.launch(n, memory, "controller.quorum.voters="+strings.Join(voters, ","), "listeners="+listeners+",CONTROLLER://"+a[2], "advertised.listeners="+listeners); err != nil {
			return err
		}
	}
	if c.client, err = kgo.NewClient(kgo.SeedBrokers(addrs[0][0]), kgo.Dialer(dial)); err != nil {
		return err
	}
	return c.awaitNodes(ctx)
}

func (c *overloadBench) launch(n *overloadNode, memory int64, settings ...string) (err error) {
	if c.binary == "" {
		memory = cgroup.Unlimited // Kafka's heap alone has 1 GiB.
	}
	if n.memory, err = cgroup.New(memory); err != nil {
		return err
	}
	c.nodes = append(c.nodes, n)
	n.Node = c.addMember(n.plain.Addr, 0, 0, append(settings, "ssl.keystore.type=PEM", "ssl.keystore.location="+c.certificate,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT")...)
	if n.Wrap = n.memory.Command; c.network != nil {
		n.Namespace = c.network.namespaces[1]
	}
	n.Launch()
	return nil
}

func (c *overloadBench) awaitNodes(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	err := retryUntilSettled(ctx, func() error {
		m, err := crowd.MetadataRequest().RequestWith(ctx, c.client.SeedBrokers()[0])
		if err != nil || len(m.Brokers) < len(c.nodes) {
			return errors.Join(err, errors.New("a broker has not registered"))
		}
		leader, _, err := describeQuorum(ctx, c.client)
		if err == nil {
			c.target = c.nodes[leader-1]
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%w\n%s", err, c.Node(1).Log())
	}
	return nil
}

// createTopic creates a topic with a replica on each node. Neither system waits for fsync.
func (c *overloadBench) createTopic(ctx context.Context, name string, partitions int32) error {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	if c.binary != "" {
		t.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "durability", Value: new("os")}}
	}
	replicas := []int32{c.target.id}
	for _, n := range c.nodes {
		if n != c.target {
			replicas = append(replicas, n.id)
		}
	}
	for p := range partitions {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	r, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: 60_000}).RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(r.Topics[0].ErrorCode)
}

// createFilledTopic creates a topic with one record of some size in each partition.
func (c *overloadBench) createFilledTopic(ctx context.Context, name string, partitions int32, size int) error {
	if err := c.createTopic(ctx, name, partitions); err != nil {
		return err
	}
	conn, err := c.target.plain.Open(ctx, "filler")
	if err != nil {
		return err
	}
	defer conn.Close()
	for p := int32(0); p < partitions && err == nil; p++ {
		q, buildErr := crowd.ProduceRequest(name, p, size)
		err = cmp.Or(buildErr, retryUntilSettled(ctx, func() error { return conn.Produce(q) }))
	}
	return err
}

// incidents is what an overload must not cause in a cluster.
type incidents struct{ fencings, elections, isrShrinks int32 }

// countIncidents runs f, while it polls another node than the target for the brokers and for the ISR of a partition.
func (c *overloadBench) countIncidents(ctx context.Context, topic string, f func()) (seen incidents, err error) {
	_, firstEpoch, err := describeQuorum(ctx, c.client)
	if err != nil {
		return seen, err
	}
	witness, err := c.nodes[slices.IndexFunc(c.nodes, func(n *overloadNode) bool { return n != c.target })].plain.Open(ctx, "witness")
	if err != nil {
		return seen, err
	}
	defer witness.Close()
	running, done := context.WithCancel(context.Background())
	go func() {
		defer done()
		f()
	}()
	for brokers, isr := len(c.nodes), len(c.nodes); sleep(running, 100*time.Millisecond); {
		r, err := witness.Request(crowd.MetadataRequest(topic))
		if err != nil {
			<-running.Done()
			return seen, err
		}
		m := r.(*kmsg.MetadataResponse)
		nowBrokers, nowISR := len(m.Brokers), len(m.Topics[0].Partitions[0].ISR)
		seen.fencings += int32(max(0, brokers-nowBrokers))
		seen.isrShrinks += int32(max(0, isr-nowISR))
		brokers, isr = nowBrokers, nowISR
	}
	return seen, retryUntilSettled(ctx, func() error {
		_, epoch, err := describeQuorum(ctx, c.client)
		seen.elections = epoch - firstEpoch
		return err
	})
}

func (c *overloadBench) remove() {
	if c.client != nil {
		c.client.Close()
	}
	c.Kill()
	for _, n := range c.nodes {
		if *nodeLogs {
			fmt.Fprintf(os.Stderr, "The log of node %d ends with:\n%s", n.id, n.Log())
		}
		if err := n.memory.Remove(); err != nil {
			fmt.Fprintln(os.Stderr, "bench:", err)
		}
	}
	c.close()
}
