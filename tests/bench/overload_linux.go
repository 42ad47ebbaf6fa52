package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"syscall"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/cgroup"
	"github.com/barnabas-log/barnabas/tests/harness/crowd"
)

const (
	// chartMemory is the default of the Helm chart.
	chartMemory, shortMemory = 2 << 30, 512 << 20
	// largeRecord nearly fills what a consumer fetches from one partition.
	largeRecord = 1_000_000
	// eventTimeout ends an event from which a node does not recover.
	eventTimeout    = 5 * time.Minute
	overloadColumns = "%-26s %s\n"
)

// overloadSystem is a Barnabas binary, or Kafka if binary is empty.
type overloadSystem struct {
	name, binary string
	certificate  string
	tls          *tls.Config
}

// overloadRow is an event with some number of clients.
type overloadRow struct {
	name           string
	nodes, clients int
	memory         int64
	prepare        func(*overloadBench, context.Context) error // It may be nil.
	measure        func(c *overloadBench, ctx context.Context, clients int) (string, error)
}

func overloadRows() []overloadRow {
	type c = overloadBench
	return []overloadRow{
		{"reconnect", 1, 4000, chartMemory, nil, (*c).reconnect},
		{"reconnect_cluster", clusterSize, 4000, chartMemory, nil, (*c).reconnectInCluster},
		{"metadata", 1, 5000, shortMemory, (*c).createListedTopics, (*c).listAllTopics},
		{"stalled", 1, 300, shortMemory, (*c).createBacklog, (*c).stopReading},
		{"polling", 1, 2000, chartMemory, (*c).createIdleTopic, (*c).pollWithoutWaiting},
	}
}

// compareOverload gives each system each event on a new cluster, and then compares the two Barnabas binaries without
// overload.
func compareOverload() error {
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // The cgroups must be removed.
	defer stop()
	certificate := filepath.Join(*dir, "broker.pem")
	config, err := crowd.WriteCertificate(certificate)
	if err != nil {
		return err
	}
	systems := []overloadSystem{{"default", *program, certificate, config}}
	if *against != "" {
		systems = append(systems, overloadSystem{"against", *against, certificate, config})
	}
	if *withKafka {
		systems = append(systems, overloadSystem{"kafka", "", certificate, config})
	}
	fmt.Printf("Cores for the nodes and their clients: %d\n", runtime.NumCPU())
	for _, row := range overloadRows() {
		for _, s := range systems {
			if name := s.name + "." + row.name; selected.MatchString(name) {
				result, err := row.run(ctx, s)
				if err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
				fmt.Printf(overloadColumns, name, result)
			}
		}
	}
	if *against != "" && selected.MatchString("link") {
		err = compareLongLink(ctx, [2]overloadSystem(systems))
	}
	if *against != "" && selected.MatchString("cost") && err == nil {
		err = compareRequestCost(ctx, [2]overloadSystem(systems))
	}
	return err
}

func (r overloadRow) run(ctx context.Context, s overloadSystem) (string, error) {
	c := &overloadBench{overloadSystem: s, cluster: newCluster(s.binary)}
	defer c.remove()
	err := c.start(ctx, r.nodes, r.memory)
	if err == nil {
		err = c.createFilledTopic(ctx, bystanderTopic, 1, 1)
	}
	if err == nil && r.prepare != nil {
		err = r.prepare(c, ctx)
	}
	clients := max(1, int(float64(r.clients)**scale))
	if err == nil && s.binary == "" { // A rehearsal lets the JVM compile the code.
		_, err = r.measure(c, ctx, max(1, clients/10))
	}
	if err != nil {
		return "", err
	}
	event, cancel := context.WithTimeout(ctx, eventTimeout)
	defer cancel()
	result, err := r.measure(c, event, clients)
	if kills, _ := c.target.memory.Kills(); kills > 0 {
		result, err = "killed for lack of memory; "+result, nil
	} else if err != nil && event.Err() != nil {
		result, err = fmt.Sprintf("not over after %v, when %v; %s", eventTimeout, err, result), ctx.Err()
	}
	return fmt.Sprintf("%d clients: %s", clients, result), err
}

func (c *overloadBench) reconnect(ctx context.Context, clients int) (result string, err error) {
	latency, bystanderErr := c.withBystander(func(begin func()) {
		begin()
		began := time.Now()
		all, err := c.target.encrypted.Connect(ctx, "consumer-g", clients)
		if err != nil {
			result = err.Error()
			return
		}
		defer all.Close()
		result = fmt.Sprintf("all connected after %.1f s and %d retries", time.Since(began).Seconds(), all.Retries.Load())
	})
	return result + "; " + latency, bystanderErr
}

func (c *overloadBench) reconnectInCluster(ctx context.Context, clients int) (result string, err error) {
	seen, watchErr := c.countIncidents(context.WithoutCancel(ctx), bystanderTopic, func() { result, err = c.reconnect(ctx, clients) })
	return fmt.Sprintf("%s; %d fencings, %d controller elections, %d ISR shrinks", result, seen.fencings, seen.elections, seen.isrShrinks), errors.Join(err, watchErr)
}

const listedTopics, partitionsPerListedTopic = 100, 100

func (c *overloadBench) createListedTopics(ctx context.Context) error {
	for i := range listedTopics - 1 {
		if err := c.createTopic(ctx, fmt.Sprint("listed-", i), partitionsPerListedTopic); err != nil {
			return err
		}
	}
	// A broker that accepts records for the last topic has created the logs of the others.
	return c.createFilledTopic(ctx, "listed-last", partitionsPerListedTopic, 1)
}

func (c *overloadBench) listAllTopics(ctx context.Context, clients int) (string, error) {
	const minBytesPerPartition = 20
	all, err := c.target.plain.Connect(ctx, "adminclient", clients)
	if err != nil {
		return "", err
	}
	defer all.Close()
	var peak cgroup.Usage
	var took time.Duration
	var peakErr error
	latency, bystanderErr := c.withBystander(func(begin func()) {
		begin()
		began := time.Now()
		peak, peakErr = c.target.memory.Peak(func() {
			err = cmp.Or(all.Send(crowd.MetadataRequest()), all.Receive(listedTopics*partitionsPerListedTopic*minBytesPerPartition))
		})
		took = time.Since(began)
	})
	return fmt.Sprintf("%.1f s; peak %d MiB, of which %d in sockets; %s", took.Seconds(), peak.Total()>>20, peak.Sockets>>20, latency), errors.Join(err, peakErr, bystanderErr)
}

const backlogTopic, backlogPartitions = "backlog", 16

func (c *overloadBench) createBacklog(ctx context.Context) error {
	return c.createFilledTopic(ctx, backlogTopic, backlogPartitions, largeRecord)
}

func (c *overloadBench) stopReading(ctx context.Context, clients int) (string, error) {
	const stall = 8 * time.Second
	before, err := c.target.memory.Usage()
	if err != nil {
		return "", err
	}
	all, err := c.target.encrypted.Connect(ctx, "consumer-g", clients)
	if err != nil {
		return "", err
	}
	defer all.Close()
	if err := all.Send(crowd.FetchRequest(backlogTopic, backlogPartitions)); err != nil {
		return "", err
	}
	peak, err := c.target.memory.Peak(func() { sleep(ctx, stall) })
	resumed := time.Now()
	err = errors.Join(err, all.Receive(largeRecord))
	sockets, grown := float64(peak.Sockets-before.Sockets)/1e6, float64(peak.Process-before.Process)/1e6
	return fmt.Sprintf("%.0f MB in sockets and %.0f MB in the process, %.2f MB each; all read in %.1f s afterwards",
		sockets, grown, (sockets+grown)/float64(clients), time.Since(resumed).Seconds()), err
}

const idleTopic = "idle"

func (c *overloadBench) createIdleTopic(ctx context.Context) error {
	return c.createTopic(ctx, idleTopic, 1)
}

func (c *overloadBench) pollWithoutWaiting(ctx context.Context, clients int) (string, error) {
	const warmUp, period = 3 * time.Second, 10 * time.Second
	all, err := c.target.plain.Connect(ctx, "consumer-g", clients)
	if err != nil {
		return "", err
	}
	defer all.Close()
	var rate float64
	latency, bystanderErr := c.withBystander(func(begin func()) {
		ended := make(chan error)
		go func() { ended <- all.Poll(crowd.FetchRequest(idleTopic, 1)) }()
		sleep(ctx, warmUp)
		begin()
		before, began := all.Responses.Load(), time.Now()
		sleep(ctx, period)
		rate = float64(all.Responses.Load()-before) / time.Since(began).Seconds()
		all.Close()
		err = <-ended
	})
	return fmt.Sprintf("%.0f fetches a second; %s", rate, latency), errors.Join(err, bystanderErr)
}
