package main

import (
	"errors"
	"fmt"
	"strconv"
	"time"
)

// produceLoad sends prebuilt batches as fast as the brokers acknowledge them.
type produceLoad struct {
	name                           string
	batch, partitions, connections int
	bytes                          float64
}

var (
	smallBatches = produceLoad{name: "16 KiB batches, 100 partitions", batch: 16 << 10, partitions: 100, connections: 16, bytes: 2e8}
	largeBatches = produceLoad{name: "256 KiB batches, 3 partitions", batch: 256 << 10, partitions: 3, connections: 3, bytes: 4e8}
)

// printDiskLimits prints how fast one thread can make batches durable, which the three replicas share.
func printDiskLimits() error {
	for _, l := range []produceLoad{smallBatches, largeBatches} {
		rows, err := bench("raw", "--dir", *dir, "--fsync", "--batch", strconv.Itoa(l.batch), "--partitions", strconv.Itoa(l.partitions), "--bytes", scaledBytes(clusterSize*l.bytes))
		if err != nil {
			return err
		}
		for _, r := range rows {
			fmt.Printf("disk, %s, %s: %s\n", l.name, r.What, r.asBaseline())
		}
	}
	return nil
}

// throughput is the result of a produceLoad, with the figures that show what limits it.
type throughput struct {
	mbps                  float64
	cpuPerGB, kernelPerGB float64 // Seconds, summed over the nodes.
	diskMBps, diskBusy    float64
}

// diskStat holds the counters of a block device.
type diskStat struct {
	written int64
	busy    time.Duration
}

func (s *session) produce(l produceLoad) error {
	var t throughput
	const maxRounds = 8 // Each round takes disk space until the system has been measured.
	history, err := s.processes.untilSteady(maxRounds, func() (cost float64, err error) {
		t, err = s.cluster.produce(l)
		return t.cpuPerGB, err
	})
	if err == nil {
		fmt.Printf("%s, %s: %.0f MB/s, %.1f CPU-s/GB, %.1f of them in the kernel; the disk writes %.0f MB/s and is %.0f%% busy (all rounds: %s)\n",
			s.label, l.name, t.mbps, t.cpuPerGB, t.kernelPerGB, t.diskMBps, 100*t.diskBusy, history)
	}
	return err
}

func (l produceLoad) run(addr, topic string) (row, error) {
	return benchRow("produce", "-b", addr, "--topic", topic, "--bytes", scaledBytes(l.bytes),
		"--batch", strconv.Itoa(l.batch), "--connections", strconv.Itoa(l.connections))
}

func (c cluster) produce(l produceLoad) (throughput, error) {
	cpuBefore, cpuErr := c.processes().stat()
	diskBefore, diskErr := readDiskStat(*dir)
	if err := errors.Join(cpuErr, diskErr); err != nil {
		return throughput{}, err
	}
	r, err := l.run(c.addr(), topicWith(l.partitions))
	if err != nil {
		return throughput{}, err
	}
	cpu, cpuErr := c.processes().stat()
	disk, diskErr := readDiskStat(*dir)
	gb := r.MBps * r.Seconds / 1e3
	user, kernel := (cpu.User - cpuBefore.User).Seconds(), (cpu.Kernel - cpuBefore.Kernel).Seconds()
	return throughput{
		mbps: r.MBps, cpuPerGB: (user + kernel) / gb, kernelPerGB: kernel / gb,
		diskMBps: float64(disk.written-diskBefore.written) / 1e6 / r.Seconds, diskBusy: (disk.busy - diskBefore.busy).Seconds() / r.Seconds,
	}, errors.Join(cpuErr, diskErr)
}
