package main

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// clusterSize is the number of nodes in a measured cluster, and the replication factor of its topics.
const clusterSize = 3

func compareClusters() error {
	ours, err := startBarnabasCluster(*program, clusterSize, benchSettings)
	defer ours.close()
	if err != nil {
		return err
	}
	clusters := []cluster{ours}
	if *withKafka {
		theirs := startKafkaCluster(clusterSize, benchSettings)
		defer theirs.close()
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

// cluster is the harness's cluster outside a test. Its Program is empty for Kafka.
type cluster struct {
	*node.Cluster
	scope *scope
}

func newCluster(binary string, settings ...string) cluster {
	s := new(scope)
	c := cluster{node.NewCluster(s, settings...), s}
	c.Program = binary
	return c
}

// close ends the nodes and deletes their data.
func (c cluster) close() { c.scope.close() }

func (c cluster) isBarnabas() bool { return c.Program != "" }

func (c cluster) name() string {
	if c.isBarnabas() {
		return "barnabas"
	}
	return "kafka"
}

// addr is the address from which clients bootstrap.
func (c cluster) addr() string { return c.Node(1).Addr }

func (c cluster) size() int { return len(c.IDs()) }

func (c cluster) processes() (all processes) {
	for _, n := range c.Nodes() {
		all = append(all, n.PID())
	}
	return all
}

// addMember adds the next node, with the same server.properties on Barnabas and on Kafka. The ports are those on 127.0.0.1,
// unless the settings have listeners.
func (c cluster) addMember(addr string, port, controller int, settings ...string) *node.Node {
	id := c.size() + 1
	n := c.Add(id)
	n.Addr, n.Timeout = addr, startStopTimeout
	properties := kafka.Properties(filepath.Dir(n.Data), port, controller, append([]string{fmt.Sprint("node.id=", id)}, settings...)...)
	if c.isBarnabas() {
		n.SetProperties(properties)
	} else {
		n.SetKafka(append(productionJVM, keepCompilerThreads), properties)
	}
	return n
}

// logTo returns a [node.Node.Wrap] that redirects the log.
func logTo(w io.Writer) func(*exec.Cmd) *exec.Cmd {
	return func(cmd *exec.Cmd) *exec.Cmd {
		cmd.Stderr = w
		return cmd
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
	c := newCluster(binary, append(slices.Clone(settings), logWarnings)...)
	c.Join(1, ofFirst...)
	c.Grow(nodes)
	return c, barnabas("cluster", "status", "--wait", "1m", "-b", c.addr())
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
	c := newCluster(binary, append(tlsSettings(certificate), logWarnings)...)
	c.Grow(clusterSize)
	return c, barnabas("cluster", "status", "--wait", "1m", "-b", c.addr(), "--ca", certificate)
}

func startKafkaCluster(nodes int, further []string) cluster {
	c := newCluster("")
	controllers := node.FreePorts(c.scope, nodes)
	var voters []string
	for i, port := range controllers {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i+1, port))
	}
	settings := append([]string{"controller.quorum.voters=" + strings.Join(voters, ","), "log.initial.task.delay.ms=100"}, further...)
	for i, port := range node.FreePorts(c.scope, nodes) {
		c.addMember(fmt.Sprint("127.0.0.1:", port), port, controllers[i], settings...)
	}
	c.Launch()
	return c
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
	for _, addr := range c.Seeds() {
		cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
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
	fmt.Printf("  %-9s a new topic is known to all nodes after %.1f ms, %.1f at most\n", c.name(), took[topics/2], took[topics-1])
	return nil
}
