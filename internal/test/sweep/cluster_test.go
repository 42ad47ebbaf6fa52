package sweep

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/test/simulation"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	nodeCount = 3
	dataDir   = "/data"
	// recoveryTimeout allows for session timeouts, elections, scrubbing and replication.
	recoveryTimeout = 90 * time.Second
	requestTimeout  = 4 * time.Second
	// maxStarts is how often a node that fails is started, as by a supervisor. A second start must not make things worse.
	maxStarts = 2
	// startTimeout is when a node that does not serve is given up. Its log must then say what it waits for.
	startTimeout = time.Minute
)

var errStillStarting = errors.New("the node does not finish starting")

var allNodes = []int{0, 1, 2}

// settings make background work prompt, and idle nodes cheap.
var settings = []string{
	"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
	"remote.storage.url=s3://bucket/prefix", "remote.log.manager.task.interval.ms=5000",
	"log.retention.check.interval.ms=5000", "log.initial.task.delay.ms=0", "log.segment.delete.delay.ms=0",
	"log.cleaner.backoff.ms=2000", "log.cleaner.dedupe.buffer.size=1048577", "log.cleaner.io.buffer.size=16384",
	"replica.fetch.wait.max.ms=5000", "auto.leader.rebalance.enable=false", "metadata.log.max.record.bytes.between.snapshots=6000",
	"controller.quorum.election.timeout.ms=250",
}

// cluster is three running nodes, a client, and what that client was told.
type cluster struct {
	*history
	rng      *rand.Rand
	bucket   *faultystore.Store
	conns    []*conn.Conn
	log      logBuffer
	machines *simulation.Machines
	source   *cluster // The cluster that this one mirrors, or nil.

	// mu guards the fields below, and machines while several goroutines send requests.
	mu        sync.Mutex
	starts    [nodeCount]int   // 0 while a node is down.
	failures  [nodeCount]error // Why a node is down although it was started.
	startedAt [nodeCount]time.Time
	turn      int
}

// newCluster returns a cluster whose nodes are down.
func newCluster(seed uint64, disks []*vfs.Mem, bucket *faultystore.Store, h *history, more ...string) *cluster {
	c := &cluster{history: h, rng: rand.New(rand.NewPCG(seed, 1)), bucket: bucket}
	for _, disk := range disks {
		disk.SetClock(func() int64 { return time.Now().UnixMilli() }) // A damaged segment's age is that of its file.
	}
	level := slog.LevelWarn
	if *logDir != "" || seeds.Single() {
		level = slog.LevelInfo
	}
	handler := slog.NewTextHandler(&c.log, &slog.HandlerOptions{Level: level})
	c.connect(simulation.NewMachines(seed, disks, bucket, handler, slices.Concat(settings, more)...))
	return c
}

func (c *cluster) connect(machines *simulation.Machines) {
	c.machines = machines
	for _, address := range machines.Addresses() {
		c.conns = append(c.conns, conn.New(address, conn.Options{Dial: machines.Dial}))
	}
}

func (c *cluster) close() {
	if c.source != nil {
		defer c.source.close()
	}
	for _, x := range c.conns {
		x.Close()
	}
	_ = c.machines.Close() // A node with a damaged directory may report that again.
}

// note adds a line to the nodes' log.
func (c *cluster) note(format string, args ...any) {
	fmt.Fprintf(&c.log, "time=%s SWEEP %s\n", time.Now().UTC().Format("2006-01-02T15:04:05.000Z"), fmt.Sprintf(format, args...))
}

func (c *cluster) start(nodes ...int) {
	for _, i := range nodes {
		c.note("starting node %d", i+1)
		c.starts[i], c.startedAt[i], c.failures[i] = 1, time.Now(), nil
		c.machines.Start(i)
	}
}

// ending is a way in which nodes go down.
type ending string

const (
	stop     ending = "a stop"
	kill     ending = "a kill"
	powerCut ending = "a power cut"
)

func (c *cluster) end(how ending, nodes ...int) {
	c.note("%s of machines %v", how, nodes)
	switch how {
	case stop:
		if err := c.machines.Stop(nodes...); err != nil {
			c.note("stop: %v", err)
		}
	case kill:
		c.machines.Kill(nodes...)
	case powerCut:
		c.machines.CutPower(nodes...)
	}
	for _, i := range nodes {
		c.starts[i] = 0
	}
}

// supervise restarts or gives up the nodes that have failed, and returns those that are up and those that serve.
func (c *cluster) supervise() (up, serving []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range nodeCount {
		ok, err := c.machines.State(i)
		if err == nil && !ok && c.starts[i] > 0 && time.Since(c.startedAt[i]) > startTimeout {
			c.starts[i], err = maxStarts, errStillStarting
		}
		if err != nil {
			c.note("node %d has failed: %v", i+1, err)
			c.machines.Kill(i)
			if c.starts[i]++; c.starts[i] <= maxStarts {
				c.machines.Start(i)
			} else {
				c.starts[i], c.failures[i] = 0, err
			}
		}
		if c.starts[i] > 0 {
			up = append(up, i)
		}
		if ok {
			serving = append(serving, i)
		}
	}
	return up, serving
}

// anyNode returns each serving node in turn.
func (c *cluster) anyNode() (int, error) {
	_, serving := c.supervise()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(serving) == 0 {
		return 0, errors.Join(errors.New("no node serves"), errors.Join(c.failures[:]...))
	}
	c.turn++
	return serving[c.turn%len(serving)], nil
}

// ask sends a request to a node.
func ask[R wire.Response](c *cluster, node int, q wire.Request) (r R, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	to := c.conns[node]
	// A node handles the requests that a client has queued even after that client has given up. A late InitProducerId would
	// fence the producer that its retry has created, so as in a real producer it never queues behind another's request.
	if _, fences := q.(*wire.InitProducerIDRequest); fences {
		to = conn.New(c.machines.Addresses()[node], conn.Options{Dial: c.machines.Dial})
		defer to.Close()
	}
	resp, err := to.Do(ctx, q)
	if err != nil {
		return r, err
	}
	return resp.(R), nil
}

// askAny sends a request to any node that serves.
func askAny[R wire.Response](c *cluster, q wire.Request) (r R, err error) {
	node, err := c.anyNode()
	if err != nil {
		return r, err
	}
	return ask[R](c, node, q)
}

// errorOf returns the error of a response's code, unless the code is among the expected ones.
func errorOf(code int16, expected ...wire.ErrorCode) error {
	if code == 0 || slices.Contains(expected, wire.ErrorCode(code)) {
		return nil
	}
	return wire.ErrorCode(code)
}

// violation is a wrong result, which a client would have believed. It is never retried.
type violation struct{ error }

func violationf(format string, args ...any) error { return violation{fmt.Errorf(format, args...)} }

func isViolation(err error) bool { return errors.As(err, new(violation)) }

// retry calls try until it succeeds or reports a violation, for at most recoveryTimeout.
func retry(try func() error) error {
	began := time.Now()
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		err := try()
		if err == nil || isViolation(err) {
			return err
		}
		if time.Since(began) > recoveryTimeout {
			return fmt.Errorf("still after %v: %w", recoveryTimeout, err)
		}
		time.Sleep(pause)
	}
}

// inOrder runs steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// logBuffer collects what the nodes log.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
