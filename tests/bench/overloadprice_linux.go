package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/barnabas-log/barnabas/tests/harness/crowd"
)

// These rows measure what the protection against overload costs when there is none.

const longRoundTrip = 100 * time.Millisecond

// compareLongLink prints the throughput of one consumer whose packets are delayed.
func compareLongLink(ctx context.Context, systems [2]overloadSystem) error {
	var speeds [2][2]float64
	for i, s := range systems {
		var err error
		if speeds[i], err = s.consumeOverLongLink(ctx); err != nil {
			return fmt.Errorf("%s.link: %w", s.name, err)
		}
	}
	for i, name := range []string{"link, plaintext", "link, TLS"} {
		fmt.Printf(overloadColumns, name, formatRatio("MB/s", speeds[0][i], speeds[1][i]))
	}
	return nil
}

// consumeOverLongLink returns the megabytes per second without and with TLS.
func (s overloadSystem) consumeOverLongLink(ctx context.Context) (speeds [2]float64, err error) {
	c := &overloadBench{overloadSystem: s, cluster: newCluster(s.binary), network: new(packetNetwork)}
	defer c.network.remove()
	defer c.remove()
	if err := c.network.create(2); err != nil {
		return speeds, err
	}
	err = c.network.on(1, func() error { // The default queue would drop a part of each burst.
		_, err := tool("ip", "link", "set", interfaceName, "txqueuelen", fmt.Sprint(maxPacketsInFlight))
		return err
	})
	if err == nil {
		err = c.start(ctx, 1, chartMemory)
	}
	if err == nil {
		err = c.createBacklog(ctx)
	}
	c.network.fault.Store(new(networkFault(func(_, _ int32) (time.Duration, bool) { return longRoundTrip - stretched(zoneRoundTrip), false })))
	for i := 0; i < len(speeds) && err == nil; i++ {
		speeds[i], err = medianFetchSpeed(ctx, []crowd.Endpoint{c.target.plain, c.target.encrypted}[i])
	}
	return speeds, err
}

func medianFetchSpeed(ctx context.Context, e crowd.Endpoint) (float64, error) {
	const slowStart, fetches = 2, 7
	conn, err := e.Open(ctx, "consumer-g-1")
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	var speeds []float64
	for range slowStart + fetches {
		began := time.Now()
		size, err := conn.Exchange(conn.Encode(crowd.FetchRequest(backlogTopic, backlogPartitions)))
		if err != nil {
			return 0, err
		}
		speeds = append(speeds, float64(size)/1e6/time.Since(began).Seconds())
	}
	return slices.Sorted(slices.Values(speeds[slowStart:]))[fetches/2], nil
}

// A machine's speed drifts within seconds, so both brokers run and take turns in slices of milliseconds. Two processes of
// one binary differ too, so the comparison is repeated with new ones.
const (
	costPairs, costSlices, warmUpSlices = 8, 40, 5
	requestsPerSlice                    = 160
)

// costLoad is single-record requests from connections with one request in flight each.
type costLoad struct {
	name        string
	request     kmsg.Request
	connections int
}

// compareRequestCost prints the ratio of the brokers' CPU time per request, with its standard error.
func compareRequestCost(ctx context.Context, systems [2]overloadSystem) error {
	// Releases may choose different numbers of processors, which would hide the cost of the requests themselves.
	if err := os.Setenv("GOMAXPROCS", fmt.Sprint(runtime.NumCPU())); err != nil {
		return err
	}
	produce, err := crowd.ProduceRequest(bystanderTopic, 0, 100)
	if err != nil {
		return err
	}
	fetch := crowd.FetchRequest(backlogTopic, 1)
	loads := []costLoad{{"produce", produce, 1}, {"produce", produce, 16}, {"fetch", fetch, 1}, {"fetch", fetch, 16}}
	pairs := max(2, int(costPairs**scale))
	costs := make([][][2]float64, len(loads))
	for pair := range pairs {
		measured, err := measurePair(ctx, systems, pair%2, loads)
		if err != nil {
			return fmt.Errorf("cost: %w", err)
		}
		for i := range loads {
			costs[i] = append(costs[i], measured[i])
		}
	}
	for i, l := range loads {
		var ours, theirs, mean, squares float64
		n := float64(pairs)
		for _, c := range costs[i] {
			ours, theirs, mean = ours+c[0]/n, theirs+c[1]/n, mean+c[0]/c[1]/n
		}
		for _, c := range costs[i] {
			squares += (c[0]/c[1] - mean) * (c[0]/c[1] - mean)
		}
		fmt.Printf(overloadColumns, fmt.Sprintf("cost, %s, %d at once", l.name, l.connections),
			fmt.Sprintf("µs of CPU %.2f / %.2f = %.3f ± %.3f", ours, theirs, mean, math.Sqrt(squares/(n-1)/n)))
	}
	return nil
}

// measurePair starts both systems, beginning with the given one, and returns their costs for each load.
func measurePair(ctx context.Context, systems [2]overloadSystem, first int, loads []costLoad) (costs [][2]float64, err error) {
	var nodes [2]*overloadNode
	for _, side := range []int{first, 1 - first} {
		c := &overloadBench{overloadSystem: systems[side], cluster: newCluster(systems[side].binary)}
		defer c.remove()
		if err := c.start(ctx, 1, chartMemory); err != nil {
			return nil, err
		}
		if err := errors.Join(c.createFilledTopic(ctx, bystanderTopic, 1, 100), c.createFilledTopic(ctx, backlogTopic, 1, 100)); err != nil {
			return nil, err
		}
		nodes[side] = c.target
	}
	for _, l := range loads {
		cost, err := l.alternate(ctx, nodes)
		if err != nil {
			return nil, err
		}
		costs = append(costs, cost)
	}
	return costs, nil
}

// alternate returns the microseconds of CPU per request of both nodes.
func (l costLoad) alternate(ctx context.Context, nodes [2]*overloadNode) (micros [2]float64, err error) {
	var conns [2][]*crowd.Conn
	for side, n := range nodes {
		for i := range l.connections {
			conn, err := n.plain.Open(ctx, fmt.Sprint("client-", i))
			if err != nil {
				return micros, err
			}
			defer conn.Close()
			conns[side] = append(conns[side], conn)
		}
	}
	var rounds [][2]float64
	for round := range warmUpSlices + costSlices {
		var used [2]float64
		for _, side := range []int{round % 2, 1 - round%2} {
			if used[side], err = l.runSlice(nodes[side].PID(), conns[side]); err != nil {
				return micros, err
			}
		}
		rounds = append(rounds, used)
	}
	// A tenth of the rounds at each extreme is left out, because something else has disturbed one side.
	rounds = rounds[warmUpSlices:]
	slices.SortFunc(rounds, func(a, b [2]float64) int { return cmp.Compare(a[0]/a[1], b[0]/b[1]) })
	rounds = rounds[costSlices/10 : costSlices-costSlices/10]
	for _, r := range rounds {
		micros[0], micros[1] = micros[0]+r[0]/float64(len(rounds)), micros[1]+r[1]/float64(len(rounds))
	}
	return micros, nil
}

func (l costLoad) runSlice(pid int, conns []*crowd.Conn) (micros float64, err error) {
	before, err := exactCPU(pid)
	errs := make([]error, len(conns))
	var all sync.WaitGroup
	for i, conn := range conns {
		all.Go(func() {
			frame := conn.Encode(l.request)
			for n := 0; n < requestsPerSlice/len(conns) && errs[i] == nil; n++ {
				_, errs[i] = conn.Exchange(frame)
			}
		})
	}
	all.Wait()
	after, afterErr := exactCPU(pid)
	return (after - before).Seconds() * 1e6 / requestsPerSlice, errors.Join(append(errs, err, afterErr)...)
}

// exactCPU reads the clock that clock_getcpuclockid(3) returns for a process. The times in /proc have steps of 10 ms.
func exactCPU(pid int) (time.Duration, error) {
	const schedulerClock = 2
	var t unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &t)
	return time.Duration(t.Nano()), err
}
