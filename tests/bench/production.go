package main

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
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
var sweepRates = []int{1_000, 2_000, 5_000, 10_000, 20_000, 40_000, 80_000}

// backlogLiveRate is the records per second beside a backlog read.
const backlogLiveRate = 2_000

// systems returns the systems that the flags select.
func systems() []system { return systemsWith("") }

// systemsWith is systems for nodes that use TLS for all connections, unless the certificate file is empty.
func systemsWith(certificate string) []system {
	ours := func(name, binary string) system {
		start := func() (cluster, error) { return startBarnabasCluster(binary, clusterSize, nil) }
		if certificate != "" {
			start = func() (cluster, error) { return startTLSCluster(binary, certificate) }
		}
		return system{name, start, [2]string{"durability=os", "durability=fsync"}}
	}
	all := []system{ours("Barnabas", *program)}
	if *against != "" {
		all = append(all, ours(filepath.Base(*against), *against))
	}
	if *withKafka {
		start := func() (cluster, error) { return startKafkaCluster(clusterSize, tlsSettings(certificate)), nil }
		all = append(all, system{"Kafka", start, [2]string{fmt.Sprint("flush.messages=", int64(math.MaxInt64)), "flush.messages=1"}})
	}
	return slices.DeleteFunc(all, func(s system) bool { return !strings.Contains(s.name, *only) })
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

// session is a running system with one kind of durability.
type session struct {
	cluster   cluster
	client    *javaClient
	processes processes
	label     string
}

// shape is a partition count for the Java client, and the produceLoad that is measured with it.
type shape struct {
	partitions int
	produce    produceLoad
	backlog    bool // Also read the topic of largeBatches.
}

// The small topics are measured before the large one exists, because Kafka's followers pay for idle partitions in every
// fetch.
var shapes = []shape{{partitions: 1, produce: largeBatches}, {partitions: 100, produce: smallBatches, backlog: true}}

// topicWith names the topic with that many partitions. All loads share it, because a new partition's first appends cost
// Kafka far more than later ones.
func topicWith(partitions int) string { return fmt.Sprint("load", partitions) }

func (s system) measure(client *javaClient) (curves []curve, err error) {
	c, err := s.start()
	defer c.close()
	if err != nil {
		return nil, err
	}
	for _, shape := range shapes {
		if err := shape.eachTopic("create", c, func(n int) []string {
			return []string{"--replicas", strconv.Itoa(clusterSize), "-p", strconv.Itoa(n), "-c", "min.insync.replicas=2"}
		}); err != nil {
			return nil, err
		}
		for i, durability := range durabilities {
			if err := shape.eachTopic("alter", c, func(int) []string { return []string{"-c", s.configs[i], "--yes"} }); err != nil {
				return nil, err
			}
			all := append(c.processes(), client.process.Process.Pid)
			x := &session{cluster: c, client: client, processes: all, label: s.name + ", " + durability}
			points, err := x.measure(shape)
			if err != nil {
				return nil, err
			}
			curves = append(curves, curve{panel: partitionsLabel(shape.partitions), system: s.name, durability: durability, points: points})
		}
	}
	return curves, nil
}

// eachTopic runs a subcommand of "barnabas topic" for each topic of the shape.
func (s shape) eachTopic(command string, on cluster, flags func(partitions int) []string) error {
	for _, n := range slices.Compact([]int{s.partitions, s.produce.partitions}) {
		if err := barnabas(append([]string{"topic", command, topicWith(n), "-b", on.addr()}, flags(n)...)...); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) measure(shape shape) ([]point, error) {
	if err := s.warmUp(shape.partitions); err != nil {
		return nil, err
	}
	if err := s.produce(shape.produce); err != nil {
		return nil, err
	}
	points, err := s.sweep(shape.partitions)
	if err == nil && shape.backlog {
		err = s.readBacklog(shape.partitions)
	}
	return points, err
}

func partitionsLabel(n int) string {
	if n == 1 {
		return "1 partition"
	}
	return fmt.Sprint(n, " partitions")
}

// warmUp runs the Java client until the figures are steady. The rate is low, so that CPU time is left for the compilers.
func (s *session) warmUp(partitions int) error {
	history, err := s.processes.untilSteady(*warmUpRounds, func() (float64, error) {
		r, err := s.client.run(s.cluster, workload{topic: topicWith(partitions), rate: sweepRates[0], seconds: *seconds})
		return r.cpuPerRecord, err
	})
	if err == nil {
		fmt.Printf("%s, %s, warm-up: %s µs of CPU per record\n", s.label, partitionsLabel(partitions), history)
	}
	return err
}

// sweep measures latency at rising rates, and returns the points at which the system kept up.
func (s *session) sweep(partitions int) (points []point, err error) {
	for _, rate := range sweepRates {
		r, err := s.processes.medianRun(func() (workloadResult, error) {
			return s.client.run(s.cluster, workload{topic: topicWith(partitions), rate: rate, seconds: *seconds})
		})
		if err != nil {
			return nil, err
		}
		if r.cold && *chartFile != "" {
			return nil, fmt.Errorf("%s, %d/s: a JVM is still compiling, so the chart would be misleading", s.label, rate)
		}
		if fmt.Printf("%s, %s, %d/s: %s\n", s.label, partitionsLabel(partitions), rate, r); !r.keptUp {
			break
		}
		points = append(points, point{rate: float64(rate), p99: r.P99})
	}
	return points, nil
}

// readBacklog measures live traffic while another consumer reads a topic that is not in the page cache.
func (s *session) readBacklog(partitions int) error {
	r, err := s.processes.medianRun(func() (workloadResult, error) {
		if err := evictTopic(*dir, topicWith(largeBatches.partitions)); err != nil {
			return workloadResult{}, err
		}
		return s.client.run(s.cluster, workload{topic: topicWith(partitions), rate: backlogLiveRate, seconds: *seconds, backlog: topicWith(largeBatches.partitions)})
	})
	if err == nil {
		fmt.Printf("%s, backlog read at %.0f MB/s beside %d/s: %s\n", s.label, r.BacklogMBps, backlogLiveRate, r)
	}
	return err
}

// medianRun returns the run with the median p99 among three warm ones. A new load makes a JVM compile again, so runs that
// are not warm are repeated, up to a limit.
func (p processes) medianRun(run func() (workloadResult, error)) (workloadResult, error) {
	const runs, maxRepeats = 3, 8
	var results []workloadResult
	for repeats := 0; len(results) < runs; {
		var r workloadResult
		warm, err := p.runRound(func() (err error) { r, err = run(); return err })
		if err != nil {
			return r, err
		}
		if !warm && repeats < maxRepeats {
			repeats++
			continue
		}
		r.cold = !warm
		results = append(results, r)
	}
	slices.SortFunc(results, func(a, b workloadResult) int { return cmp.Compare(a.rank(), b.rank()) })
	return results[runs/2], nil
}
