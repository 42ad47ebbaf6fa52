package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// clusterSize is the number of nodes in a measured cluster, and the replication factor of its topics.
const clusterSize = 3

func compareClusters() error {
	var clusters []cluster
	ours, err := startBarnabasCluster(*program, clusterSize, benchSettings)
	defer ours.stop()
	if err != nil {
		return err
	}
	clusters = append(clusters, ours)
	if *withKafka {
		theirs, err := startKafkaCluster(benchSettings)
		defer theirs.stop()
		if err != nil {
			return err
		}
		clusters = append(clusters, theirs)
	}
	if name := "a change of the metadata"; strings.Contains(name, *only) {
		fmt.Println(name)
		for _, c := range clusters {
			if err := c.metadataPropagation(context.Background()); err != nil {
				return err
			}
		}
	}
	if name := "a producer beside the catch-up of a new copy"; strings.Contains(name, *only) {
		fmt.Println(name)
		return ours.catchUp(context.Background())
	}
	return nil
}

// cluster is a list of nodes. Clients bootstrap from the first.
type cluster []*broker

// stop stops all nodes at once. The last nodes of a Kafka cluster wait for a controller that is gone, so they are
// killed after a timeout.
func (c cluster) stop() {
	var all sync.WaitGroup
	for _, b := range c {
		all.Go(func() { _ = b.Stop(10 * time.Second) })
	}
	all.Wait()
}

func (c cluster) kill() {
	for _, b := range c {
		_ = b.Kill()
	}
}

func (c cluster) processes() (all processes) {
	for _, b := range c {
		all = append(all, b.PID())
	}
	return all
}

// stopAndRemove stops all nodes and deletes their data, so that another cluster can start in the same directories.
func (c cluster) stopAndRemove() {
	c.stop()
	for i, b := range c {
		_ = os.RemoveAll(filepath.Join(*dir, fmt.Sprint(b.name, "-", i)))
	}
}

func barnabas(args ...string) error {
	out, err := exec.Command(*program, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("barnabas %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// startBarnabasCluster starts nodes that join the first, which has further settings of its own.
func startBarnabasCluster(binary string, nodes int, settings []string, ofFirst ...string) (cluster, error) {
	c, err := startNodes(binary, nodes, settings, ofFirst)
	if err != nil {
		return c, err
	}
	return c, barnabas("cluster", "status", "--wait", "1m", "-b", c[0].addr)
}

func startNodes(binary string, nodes int, settings, ofFirst []string) (c cluster, err error) {
	for i := range nodes {
		own := ofFirst
		if i > 0 {
			own = []string{"cluster.join=" + c[0].addr}
		}
		b, err := serve(binary, fmt.Sprint("barnabas-", i), "", append(slices.Concat(settings, own), logWarnings))
		if err != nil {
			return c, err
		}
		c = append(c, b)
	}
	return c, nil
}

// tlsSettings encrypt the usual listeners, which keep their names. There are none without a certificate file.
func tlsSettings(certificate string) []string {
	if certificate == "" {
		return nil
	}
	return []string{
		"listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:SSL", "inter.broker.listener.name=PLAINTEXT",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + certificate, "ssl.truststore.type=PEM", "ssl.truststore.location=" + certificate,
	}
}

func startTLSCluster(binary, certificate string) (cluster, error) {
	c, err := startNodes(binary, clusterSize, tlsSettings(certificate), nil)
	if err != nil {
		return c, err
	}
	return c, barnabas("cluster", "status", "--wait", "1m", "-b", c[0].addr, "--ca", certificate)
}

func startKafkaCluster(further []string) (c cluster, err error) {
	var ports [2 * clusterSize]int
	var voters []string
	for i := range ports {
		if ports[i], err = process.FreePort(); err != nil {
			return nil, err
		}
		if i >= clusterSize {
			voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i-clusterSize+1, ports[i]))
		}
	}
	for i := range clusterSize {
		settings := append([]string{
			fmt.Sprint("node.id=", i+1), "controller.quorum.voters=" + strings.Join(voters, ","), "log.initial.task.delay.ms=100",
		}, further...)
		cmd, err := kafkaNode(filepath.Join(*dir, fmt.Sprint("kafka-", i)), ports[i], ports[clusterSize+i], settings)
		if err != nil {
			return c, err
		}
		b := newBroker("kafka", fmt.Sprint("127.0.0.1:", ports[i]), false)
		if err := b.Start(cmd); err != nil {
			return c, err
		}
		c = append(c, b)
	}
	for _, b := range c { // They become ready only once a majority is up.
		if err := b.await(); err != nil {
			return c, err
		}
	}
	return c, nil
}

// newTopic sends a CreateTopics request to one node.
func newTopic(ctx context.Context, n *kgo.Broker, topic string) error {
	q := kmsg.NewPtrCreateTopicsRequest()
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, 1, clusterSize
	q.Topics = append(q.Topics, t)
	r, err := n.Request(ctx, q)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
}

// metadataPropagation measures the time from a CreateTopics request until every node knows the topic, and prints the
// median and the maximum.
func (c cluster) metadataPropagation(ctx context.Context) error {
	const topics = 50
	var nodes []*kgo.Broker
	for _, b := range c {
		cl, err := kgo.NewClient(kgo.SeedBrokers(b.addr))
		if err != nil {
			return err
		}
		defer cl.Close()
		nodes = append(nodes, cl.SeedBrokers()[0])
	}
	var took []float64
	for i := range topics {
		topic, began := fmt.Sprint("news-", i), time.Now()
		if err := newTopic(ctx, nodes[0], topic); err != nil {
			return err
		}
		for _, n := range nodes {
			for known := false; !known; {
				q := kmsg.NewPtrMetadataRequest()
				t := kmsg.NewMetadataRequestTopic()
				t.Topic = &topic
				q.Topics = append(q.Topics, t)
				r, err := n.Request(ctx, q)
				if err != nil {
					return err
				}
				known = r.(*kmsg.MetadataResponse).Topics[0].ErrorCode == 0
			}
		}
		took = append(took, float64(time.Since(began))/1e6)
	}
	slices.Sort(took)
	fmt.Printf("  %-9s a new topic is known to all nodes after %.1f ms, %.1f at most\n", c[0].name, took[topics/2], took[topics-1])
	return nil
}
