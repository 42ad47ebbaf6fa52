package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// compareChains measures the leader's cost of additional replicas when all followers fetch from the leader, and when
// each fetches from its predecessor in a chain. It uses one partition, so that one leader does all the work.
func compareChains() error {
	httpAddr, err := process.FreeAddr()
	if err != nil {
		return err
	}
	c, err := startBarnabasCluster(*program, 5, benchSettings, "http.listen="+httpAddr)
	defer c.close()
	if err != nil {
		return err
	}
	fmt.Println("the leader of one partition, page cache; latency at 1,000 records a second")
	median := map[replicationSetup]float64{}
	for _, l := range []replicationSetup{{"isr", 2}, {"isr", 3}, {"chain", 3}, {"isr", 5}, {"chain", 5}} {
		if !strings.Contains(l.String(), *only) {
			continue
		}
		if median[l], err = l.measure(c.first(), httpAddr); err != nil {
			return err
		}
		if without, ok := median[replicationSetup{"isr", l.replicas}]; ok && l.mode == "chain" {
			fmt.Printf("  %-15s  each hop after the first: %+.2f ms at p50\n", "", (median[l]-without)/float64(l.replicas-2))
		}
	}
	return nil
}

// replicationSetup is a replication mode and a replication factor.
type replicationSetup struct {
	mode     string
	replicas int
}

// String returns the name that -only matches.
func (l replicationSetup) String() string { return fmt.Sprintf("%d copies, %s", l.replicas, l.mode) }

// measure prints the leader's cost and returns the median latency in milliseconds.
func (l replicationSetup) measure(leader *broker, httpAddr string) (float64, error) {
	if err := createTopicOnFirstNode(leader.addr, "chained", l.replicas, append(recyclePages(1), "durability=os", "replication.mode="+l.mode)); err != nil {
		return 0, err
	}
	time.Sleep(settleTime)
	load := func(args ...string) (row, error) {
		rows, err := bench(append(args, "-b", leader.addr, "--topic", "chained")...)
		if err != nil || len(rows) != 1 {
			return row{}, fmt.Errorf("%d rows: %w", len(rows), err)
		}
		return rows[0], nil
	}
	if _, err := load("produce", "--bytes", fmt.Sprint(5e8**scale)); err != nil { // Warm-up.
		return 0, err
	}
	cpuBefore, sentBefore, err := cpuAndBytesSent(leader, httpAddr)
	if err != nil {
		return 0, err
	}
	r, err := load("produce", "--bytes", fmt.Sprint(2e9**scale))
	if err != nil {
		return 0, err
	}
	cpu, sent, err := cpuAndBytesSent(leader, httpAddr)
	if err != nil {
		return 0, err
	}
	late, err := load("latency", "--rate", "1000", "--seconds", "5")
	if err != nil {
		return 0, err
	}
	gigabytes := r.MBps * r.Seconds / 1e3
	fmt.Printf("  %-15s  %6.0f MB/s  %6.3f CPU-s/GB  %4.2f GB sent/GB  p50 %.2f  p99 %.2f ms\n", l, r.MBps,
		(cpu-cpuBefore).Seconds()/gigabytes, (sent-sentBefore)/1e9/gigabytes, late.QuantileMs["p50"], late.QuantileMs["p99"])
	return late.QuantileMs["p50"], barnabas("topic", "delete", "chained", "-b", leader.addr, "--yes")
}

// cpuAndBytesSent returns the CPU time that a node has used, and the bytes that its only listener has sent.
func cpuAndBytesSent(b *broker, httpAddr string) (cpu time.Duration, sent float64, err error) {
	if sent, err = metric(httpAddr, `barnabas_listener_sent_bytes_total{listener="PLAINTEXT"}`); err != nil {
		return 0, 0, err
	}
	cpu, err = processes{b.PID()}.cpu()
	return cpu, sent, err
}

// createTopicOnFirstNode creates a topic with one partition, led by node 1.
func createTopicOnFirstNode(addr, topic string, replicas int, settings []string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	q := kmsg.NewPtrCreateTopicsRequest()
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, -1, -1
	a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
	for id := range int32(replicas) {
		a.Replicas = append(a.Replicas, id+1)
	}
	t.ReplicaAssignment = append(t.ReplicaAssignment, a)
	for _, s := range settings {
		x := kmsg.NewCreateTopicsRequestTopicConfig()
		name, value, _ := strings.Cut(s, "=")
		x.Name, x.Value = name, &value
		t.Configs = append(t.Configs, x)
	}
	q.Topics = append(q.Topics, t)
	r, err := q.RequestWith(context.Background(), cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(r.Topics[0].ErrorCode)
}
