package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// fleetPartitions is the size of each topic. There are two topics for each node, so 50 nodes have 12,000 partitions.
	fleetPartitions = 120
	fleetRacks      = 3
	fleetTimeout    = 5 * time.Minute
	fleetIdle       = 10 * time.Second
	fleetOverload   = 30 * time.Second
)

// fleet is a cluster of many nodes in three racks, all on this machine. They have to share its cores, so the run shows
// what a node costs and how the cluster behaves when it is short of CPU, not how fast it can be.
type fleet struct {
	cluster
	client   *kgo.Client
	topics   []string
	fencings atomic.Int64
}

// Write counts the fencings in a node's log.
func (f *fleet) Write(log []byte) (int, error) {
	f.fencings.Add(int64(bytes.Count(log, []byte("broker fenced"))))
	return len(log), nil
}

func measureFleet(nodes int) error {
	if nodes < 2*fleetRacks {
		return fmt.Errorf("-nodes %d: want at least %d", nodes, 2*fleetRacks)
	}
	f := &fleet{cluster: newCluster(*program, logWarnings)}
	defer f.close()
	for _, step := range []struct {
		name string
		run  func() error
	}{
		{fmt.Sprintf("start %d nodes at once", nodes), func() error { return f.start(nodes) }},
		{fmt.Sprintf("create %d partitions with 3 replicas", 2*nodes*fleetPartitions), f.createTopics},
		{"idle", f.idle},
		{"kill a node, until others lead", f.killNode},
		{"restart it, until all is in sync", f.restartNode},
		{"write to all partitions without a pause", f.overload},
		{"after that, until all is in sync", f.awaitHealth},
		{"kill a rack, until others lead", f.killRack},
	} {
		began, before := time.Now(), f.fencings.Load()
		err := step.run()
		fmt.Printf("%-45s %6.1f s, %d fencings\n", step.name, time.Since(began).Seconds(), f.fencings.Load()-before)
		if err != nil {
			return err
		}
	}
	f.client.Close()
	return nil
}

func (f *fleet) start(nodes int) (err error) {
	f.Bootstrap(3)
	for i := range nodes {
		n := f.Add(i+1, fmt.Sprintf("broker.rack=%c", 'a'+i%fleetRacks))
		n.Wrap, n.Timeout = logTo(f), fleetTimeout
	}
	f.Launch()
	f.client, err = kgo.NewClient(kgo.SeedBrokers(f.Node(2).Addr, f.Node(3).Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(1<<16),
		kgo.MetadataMinAge(20*time.Millisecond))
	return cmp.Or(err, f.awaitHealth())
}

func (f *fleet) awaitHealth() error {
	return barnabas("cluster", "health", "--wait", fleetTimeout.String(), "-b", f.Node(2).Addr)
}

func (f *fleet) createTopics() error {
	for i := range 2 * f.size() {
		f.topics = append(f.topics, fmt.Sprint("topic-", i))
	}
	for topics := range slices.Chunk(f.topics, 10) {
		if err := barnabas(slices.Concat([]string{"topic", "create", "-p", fmt.Sprint(fleetPartitions), "--timeout", "2m", "-b", f.Node(2).Addr}, topics)...); err != nil {
			return err
		}
	}
	return f.awaitHealth()
}

func (f *fleet) idle() error {
	time.Sleep(fleetIdle) // The nodes are still creating logs.
	before, err := f.processes().cpu()
	time.Sleep(fleetIdle)
	after, err2 := f.processes().cpu()
	var resident []int
	for _, b := range f.Nodes() {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", b.PID()))
		_, rest, _ := strings.Cut(string(status), "VmRSS:")
		var kB int
		if _, err := fmt.Sscan(rest, &kB); err != nil {
			return fmt.Errorf("memory of process %d: %w", b.PID(), err)
		}
		resident = append(resident, kB*1024/1e6)
	}
	slices.Sort(resident)
	fmt.Printf("  a node uses %.1f%% of a core, and %d MB (median), at most %d MB\n",
		100*(after-before).Seconds()/fleetIdle.Seconds()/float64(f.size()), resident[len(resident)/2], slices.Max(resident))
	return cmp.Or(err, err2)
}

// killNode kills the last node, which is not a seed and so is unlikely to be the active controller.
func (f *fleet) killNode() error {
	return f.killWhere(func(index int) bool { return index == f.size()-1 })
}

func (f *fleet) restartNode() error {
	f.Launch(f.size())
	return f.awaitHealth()
}

func (f *fleet) killRack() error {
	return f.killWhere(func(index int) bool { return index%fleetRacks == 0 })
}

// killWhere kills nodes, and waits until others lead the partitions of a topic. The controller changes the leaders of all
// topics in one step, and polling them all would take more CPU than the failover.
func (f *fleet) killWhere(dies func(index int) bool) error {
	for i, b := range f.Nodes() {
		if dies(i) {
			b.Kill()
		}
	}
	for began := time.Now(); time.Since(began) < fleetTimeout; time.Sleep(50 * time.Millisecond) {
		m, err := kadm.NewClient(f.client).Metadata(context.Background(), f.topics[0])
		led := 0
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader > 0 && !dies(int(p.Leader)-1) {
				led++
			}
		})
		if err == nil && led == fleetPartitions {
			return nil
		}
	}
	return fmt.Errorf("some partitions have no leader after %v", fleetTimeout)
}

// overload writes more than the machine can take, and checks that every record is acknowledged in the end.
func (f *fleet) overload() error {
	ctx, cancel := context.WithTimeout(context.Background(), fleetTimeout)
	defer cancel()
	var sent int64
	var acknowledged atomic.Int64
	for began := time.Now(); time.Since(began) < fleetOverload; sent++ {
		r := &kgo.Record{Topic: f.topics[sent/fleetPartitions%int64(len(f.topics))], Partition: int32(sent % fleetPartitions), Value: []byte("letter")}
		f.client.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err == nil {
				acknowledged.Add(1)
			}
		})
	}
	if err := f.client.Flush(ctx); err != nil || acknowledged.Load() != sent {
		return fmt.Errorf("%d of %d records were acknowledged: %v", acknowledged.Load(), sent, err)
	}
	fmt.Printf("  %d records acknowledged\n", sent)
	return nil
}
