package main

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// system is a broker implementation that is measured with three replicas.
type system struct {
	name  string
	start func() (cluster, error)
	// configs are the topic configs for each entry of durabilities.
	configs [2]string
}

// durabilities are the two ways in which every system is measured. Kafka's default is the first, Barnabas's the second.
var durabilities = [2]string{"page cache", "fsync"}

// sweepRates are the records per second at which latency is measured, until a system falls behind.
var sweepRates = []int{2_000, 5_000, 10_000, 20_000, 40_000, 80_000}

func systems() []system {
	ours := func(name, binary string) system {
		start := func() (cluster, error) { return startBarnabasCluster(binary, clusterSize, "off", nil) }
		return system{name, start, [2]string{"durability=os", "durability=fsync"}}
	}
	all := []system{ours("Barnabas", *program)}
	if *against != "" {
		all = append(all, ours(filepath.Base(*against), *against))
	}
	if *withKafka {
		start := func() (cluster, error) { return startKafkaCluster(nil) }
		all = append(all, system{"Kafka", start, [2]string{fmt.Sprint("flush.messages=", int64(math.MaxInt64)), "flush.messages=1"}})
	}
	return all
}

// compareProduction measures what users run: three replicas, acks=all, few and many partitions, and the Java client. The
// systems run one after the other, so that an idle one takes no CPU time from the measured one.
func compareProduction() error {
	if err := printDiskLimits(); err != nil {
		return err
	}
	client, err := startJavaClient(*dir)
	if err != nil {
		return err
	}
	defer client.stop()
	var curves []curve
	for _, s := range systems() {
		measured, err := s.measure(client)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		curves = append(curves, measured...)
	}
	if *chartFile == "" {
		return nil
	}
	return os.WriteFile(*chartFile, drawChart(curves), 0o644)
}

// printDiskLimits prints how fast one thread can make batches durable, which the three replicas share.
func printDiskLimits() error {
	for _, l := range produceLoads {
		rows, err := bench("raw", "--dir", *dir, "--fsync", "--batch", strconv.Itoa(l.batch), "--partitions", strconv.Itoa(l.partitions), "--bytes", fmt.Sprint(l.bytes**scale))
		if err != nil {
			return err
		}
		for _, r := range rows {
			fmt.Printf("disk, %s, %s: %s\n", l.name, r.What, r.asBaseline())
		}
	}
	return nil
}

// session is a running system. It has one topic for each entry of topicSizes, and keeps them for all loads, because
// a new partition's first appends cost Kafka far more than later ones.
type session struct {
	cluster cluster
	client  *javaClient
	label   string
}

// topicSizes are the partition counts that the loads use.
var topicSizes = []int{1, 3, 100}

func topicWith(partitions int) string { return fmt.Sprint("load", partitions) }

func (s system) measure(client *javaClient) (curves []curve, err error) {
	c, err := s.start()
	defer c.stopAndRemove()
	if err != nil {
		return nil, err
	}
	for _, n := range topicSizes {
		err := barnabas("topic", "create", topicWith(n), "-b", c[0].addr, "--replicas", strconv.Itoa(clusterSize), "-p", strconv.Itoa(n), "-c", "min.insync.replicas=2")
		if err != nil {
			return nil, err
		}
	}
	for i, durability := range durabilities {
		for _, n := range topicSizes {
			if err := barnabas("topic", "alter", topicWith(n), "-b", c[0].addr, "-c", s.configs[i], "--yes"); err != nil {
				return nil, err
			}
		}
		x := &session{cluster: c, client: client, label: s.name + ", " + durability}
		if err := x.warmUp(); err != nil {
			return nil, err
		}
		for _, l := range produceLoads {
			if err := x.produce(l); err != nil {
				return nil, err
			}
		}
		for _, partitions := range []int{1, 100} {
			points, err := x.sweep(partitions)
			if err != nil {
				return nil, err
			}
			curves = append(curves, curve{panel: partitionsLabel(partitions), system: s.name, durability: durability, points: points})
		}
		if err := x.readBacklog(); err != nil {
			return nil, err
		}
	}
	return curves, nil
}

func partitionsLabel(n int) string {
	if n == 1 {
		return "1 partition"
	}
	return fmt.Sprint(n, " partitions")
}

// produceLoad sends prebuilt batches as fast as the brokers acknowledge them.
type produceLoad struct {
	name                           string
	batch, partitions, connections int
	bytes                          float64
}

var produceLoads = []produceLoad{
	{name: "16 KiB batches, 100 partitions", batch: 16 << 10, partitions: 100, connections: 16, bytes: 1e8},
	{name: "256 KiB batches, 3 partitions", batch: 256 << 10, partitions: backlogPartitions, connections: 3, bytes: 2.5e8},
}

// backlogPartitions selects the topic that readBacklog reads, after a produceLoad has filled it.
const backlogPartitions = 3

func (s *session) produce(l produceLoad) error {
	var r row
	const maxRounds = 8 // Each round takes disk space until the system has been measured.
	history, err := s.untilSteady(maxRounds, func() (cost float64, err error) {
		r, err = s.cluster.measureProduce(topicWith(l.partitions), l.bytes**scale, "--batch", strconv.Itoa(l.batch), "--connections", strconv.Itoa(l.connections))
		return r.BrokerCPU, err
	})
	if err == nil {
		fmt.Printf("%s, %s: %.0f MB/s, %.1f CPU-s/GB (all rounds: %s)\n", s.label, l.name, r.MBps, r.BrokerCPU, history)
	}
	return err
}

// sweep measures latency at rising rates, and returns the points at which the system kept up.
func (s *session) sweep(partitions int) (points []point, err error) {
	for _, rate := range sweepRates {
		r, err := s.client.run(s.cluster, workload{topic: topicWith(partitions), rate: rate, seconds: *seconds})
		if err != nil {
			return nil, err
		}
		if fmt.Printf("%s, %s, %d/s: %s\n", s.label, partitionsLabel(partitions), rate, r); !r.keptUp {
			break
		}
		points = append(points, point{rate: float64(rate), p99: r.P99})
	}
	return points, nil
}

// readBacklog measures live traffic while another consumer reads a topic that is not in the page cache.
func (s *session) readBacklog() error {
	syscall.Sync()
	if err := evictTopic(*dir, topicWith(backlogPartitions)); err != nil {
		return err
	}
	r, err := s.client.run(s.cluster, workload{topic: topicWith(100), rate: 5_000, seconds: *seconds, backlog: topicWith(backlogPartitions)})
	if err == nil {
		fmt.Printf("%s, backlog read at %.0f MB/s beside 5000/s: %s\n", s.label, r.BacklogMBps, r)
	}
	return err
}
