package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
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

// productionSettings only make deleted topics free their space at once.
var productionSettings = []string{"log.segment.delete.delay.ms=0"}

// sweepRates are the records per second at which latency is measured, until a system falls behind.
var sweepRates = []int{2_000, 5_000, 10_000, 20_000, 40_000, 80_000}

func systems() []system {
	ours := func(name, binary string) system {
		start := func() (cluster, error) { return startBarnabasCluster(binary, clusterSize, "off", productionSettings) }
		return system{name, start, [2]string{"durability=os", "durability=fsync"}}
	}
	all := []system{ours("Barnabas", *program)}
	if *against != "" {
		all = append(all, ours(filepath.Base(*against), *against))
	}
	if *withKafka {
		start := func() (cluster, error) { return startKafkaCluster(productionSettings) }
		all = append(all, system{"Kafka", start, [2]string{"", "flush.messages=1"}})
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

// session is a running system.
type session struct {
	cluster cluster
	client  *javaClient
	label   string
	config  string // The topic config of the durability being measured.
	topics  int
}

func (s system) measure(client *javaClient) (curves []curve, err error) {
	c, err := s.start()
	defer c.stopAndRemove()
	if err != nil {
		return nil, err
	}
	x := &session{cluster: c, client: client, label: s.name, config: s.configs[0]}
	if err := x.warmUp(); err != nil {
		return nil, err
	}
	for i, durability := range durabilities {
		x.label, x.config = s.name+", "+durability, s.configs[i]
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

// withTopic runs a load on a new topic, unless -only excludes the load.
func (s *session) withTopic(load string, partitions int, run func(topic string) error) error {
	if load != "" && !strings.Contains(load, *only) {
		return nil
	}
	s.topics++
	topic, addr := fmt.Sprint("load-", s.topics), s.cluster[0].addr
	create := []string{"topic", "create", topic, "-b", addr, "--replicas", strconv.Itoa(clusterSize), "-p", strconv.Itoa(partitions), "-c", "min.insync.replicas=2"}
	if s.config != "" {
		create = append(create, "-c", s.config)
	}
	if err := barnabas(create...); err != nil {
		return err
	}
	time.Sleep(time.Second) // The brokers create this topic's files and delete those of the previous one.
	syscall.Sync()
	if err := run(topic); err != nil {
		return fmt.Errorf("%s: %w", load, err)
	}
	return barnabas("topic", "delete", topic, "-b", addr, "--yes")
}

// warmUp repeats a load until the figures stop improving. For two rounds in a row, the brokers' CPU time per record must
// not fall by 5%, and the JIT compilers of the brokers and the client must use less than a tenth of a core.
func (s *session) warmUp() error {
	const maxRounds = 100
	return s.withTopic("", 100, func(topic string) error {
		var costs []string
		best := 0.0
		for flat := 0; flat < 2 && len(costs) < maxRounds; {
			began, compiled := time.Now(), s.compilerCPU()
			r, err := s.client.run(s.cluster, workload{topic: topic, rate: 5_000, seconds: *seconds})
			if err != nil {
				return err
			}
			if flat++; best == 0 || r.cpuPerRecord < 0.95*best {
				flat, best = 0, r.cpuPerRecord
			}
			if s.compilerCPU()-compiled > time.Since(began)/10 {
				flat = 0
			}
			costs = append(costs, fmt.Sprintf("%.0f", r.cpuPerRecord))
		}
		fmt.Printf("%s, warm-up: %s µs of CPU per record\n", s.label, strings.Join(costs, " "))
		return nil
	})
}

// compilerCPU returns the CPU time of the JIT compiler threads in the brokers and the client.
func (s *session) compilerCPU() (sum time.Duration) {
	pids := []int{s.client.process.Process.Pid}
	for _, b := range s.cluster {
		pids = append(pids, b.process.Process.Pid)
	}
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, path := range threads {
			if name, cpu, err := readStat(path); err == nil && strings.Contains(name, "CompilerThre") { // A thread may have exited.
				sum += cpu
			}
		}
	}
	return sum
}

// produceLoad sends prebuilt batches as fast as the brokers acknowledge them.
type produceLoad struct {
	name                           string
	batch, partitions, connections int
	bytes                          float64
}

var produceLoads = []produceLoad{
	{name: "16 KiB batches, 100 partitions", batch: 16 << 10, partitions: 100, connections: 16, bytes: 2e8},
	{name: "256 KiB batches, 3 partitions", batch: 256 << 10, partitions: 3, connections: 3, bytes: 5e8},
}

func (s *session) produce(l produceLoad) error {
	return s.withTopic(l.name, l.partitions, func(topic string) error {
		r, err := s.cluster.measureProduce(topic, l.bytes**scale, "--batch", strconv.Itoa(l.batch), "--connections", strconv.Itoa(l.connections))
		if err == nil {
			fmt.Printf("%s, %s: %.0f MB/s, %.1f CPU-s/GB\n", s.label, l.name, r.MBps, r.BrokerCPU)
		}
		return err
	})
}

// sweep measures latency at rising rates, and returns the points at which the system kept up.
func (s *session) sweep(partitions int) (points []point, err error) {
	load := "latency, " + partitionsLabel(partitions)
	err = s.withTopic(load, partitions, func(topic string) error {
		for _, rate := range sweepRates {
			r, err := s.client.run(s.cluster, workload{topic: topic, rate: rate, seconds: *seconds})
			if err != nil {
				return err
			}
			if fmt.Printf("%s, %s, %d/s: %s\n", s.label, load, rate, r); !r.keptUp {
				break
			}
			points = append(points, point{rate: float64(rate), p99: r.P99})
			syscall.Sync() // Otherwise the kernel would write this run's data during the next one.
		}
		return nil
	})
	return points, err
}

// readBacklog measures live traffic while another consumer reads a topic that is not in the page cache.
func (s *session) readBacklog() error {
	const load = "backlog read beside 5,000 records/s"
	return s.withTopic(load, 3, func(backlog string) error {
		if _, err := s.cluster.measureProduce(backlog, 5e8**scale, "--connections", "3"); err != nil {
			return err
		}
		return s.withTopic(load, 100, func(live string) error {
			if err := evictTopic(*dir, backlog); err != nil {
				return err
			}
			r, err := s.client.run(s.cluster, workload{topic: live, rate: 5_000, seconds: *seconds, backlog: backlog})
			if err == nil {
				fmt.Printf("%s, %s: %.0f MB/s; %s\n", s.label, load, r.BacklogMBps, r)
			}
			return err
		})
	})
}
