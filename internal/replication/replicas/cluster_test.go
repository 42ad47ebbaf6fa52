package replicas

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/replication/background"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// testCluster is several nodes with in-memory disks, one controller that never fails, and a network that can fail.
type testCluster struct {
	t               *testing.T
	options         []string
	random          *rand.Rand   // Used by the test's goroutine only.
	syncDelay       atomic.Int64 // The duration of a sync on node 2. It takes twice as long on node 3.
	catchUpRequests atomic.Int64 // The number of requests from catch-up fetchers.
	batchImages     atomic.Bool  // Nodes sometimes get several metadata changes at once.
	cannotDial      atomic.Bool  // Only the first fetcher for each peer has a connection.
	brokenDir       atomic.Value // Path of a directory on node 1 in which nothing can be written.
	mu              struct {
		sync.Mutex
		nodes   map[model.NodeID]*testNode
		tracker *metadata.Tracker
		live    *controller.Liveness
		judge   *nodehealth.Judge
		rules   controller.Rules
		fault   func(from, to model.NodeID) error // Nil means no network faults. Called under the lock.
		fetches int
		listed  int                  // The number of partitions listed in fetch requests.
		sent    map[model.NodeID]int // The record bytes that each node sent to others.
	}
	clock sync.WaitGroup
}

// testNode is one incarnation of a node.
type testNode struct {
	*Replicas
	id          model.NodeID
	fs          *vfs.Mem
	dir         *datadir.Dir
	cfg         *config.Broker
	epoch       int64
	alive       atomic.Bool // While false, the node neither sends nor receives.
	images      chan metadataUpdate
	metadataEnd atomic.Int64 // The end of the newest image.
	sessions    map[int32]*fetchSession
	stop        context.CancelFunc
	all         sync.WaitGroup
}

type metadataUpdate struct {
	delta *metadata.Delta
	image *metadata.Image
}

// fetchSession is a follower's fetch session on the leader.
type fetchSession struct {
	id, epoch      int32
	partitions     map[partitionID]wire.FetchRequestFetchPartition
	highWatermarks map[partitionID]model.Offset // The last high watermark sent.
}

type partitionID struct {
	topic model.TopicID
	index int32
}

var errNetwork = errors.New("network")

// controllerID is the controller's node ID.
const controllerID = 0

// withCluster runs a test with nodes 1 to n in a bubble.
func withCluster(t *testing.T, n int, do func(*testCluster), options ...string) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, options: options, random: rand.New(rand.NewPCG(seeds.One(t), 2))}
		c.mu.sent = map[model.NodeID]int{}
		c.mu.nodes, c.mu.tracker = map[model.NodeID]*testNode{}, metadata.NewTracker(metadata.Empty())
		elr := wire.NewFeatureLevelRecord()
		elr.Name, elr.FeatureLevel = controller.ELRVersion, 1
		c.apply(metadata.Record{Message: elr})
		c.mu.rules = controller.Rules{Config: c.config(1), Logs: controller.NewLogReports(9 * time.Second)}
		c.mu.live = controller.NewLiveness(c.mu.rules)
		health := nodehealth.Options{Self: controllerID, SessionTimeout: 9 * time.Second, HeartbeatInterval: 2 * time.Second}
		c.mu.judge = nodehealth.NewJudge(health, c.mu.tracker.Image(), time.Now())
		ctx, cancel := context.WithCancel(context.Background())
		c.clock.Go(func() { c.expire(ctx) })
		defer func() {
			for id := range model.NodeID(n) {
				c.kill(id+1, false)
			}
			cancel()
			c.clock.Wait()
		}()
		for id := range model.NodeID(n) {
			c.start(id + 1)
		}
		synctest.Wait() // A node that was still fenced when a topic is created would lose its leaderships.
		do(c)
	})
}

func (c *testCluster) config(id model.NodeID) *config.Broker {
	cfg, _, err := config.Load(config.Sources{
		Flags: map[string]string{"log.dirs": "/a", "node.id": fmt.Sprint(id)}, Options: c.options, MemoryBytes: 1 << 30,
	})
	c.ok(err)
	return cfg
}

// expire fences nodes whose heartbeats have stopped, and elects leaders by the reported logs.
func (c *testCluster) expire(ctx context.Context) {
	for ctx.Err() == nil {
		backoff.Sleep(ctx, 500*time.Millisecond)
		c.mu.Lock()
		image, rules, now := c.mu.tracker.Image(), c.mu.rules, time.Now()
		rules.Silent = func(id model.NodeID) bool { return c.mu.judge.IsFailing(id, now) }
		c.applyLocked(rules.Fence(image, c.mu.judge.Down(image, nodehealth.Policy{}, now))...)
		c.applyLocked(c.mu.rules.ActOnLogReports(c.mu.tracker.Image(), time.Now())...)
		c.mu.Unlock()
	}
}

// start starts a node, or restarts it on its existing disk.
func (c *testCluster) start(id model.NodeID) {
	c.t.Helper()
	disk := vfs.NewMem()
	if was := c.node(id); was != nil {
		if was.alive.Load() {
			return
		}
		disk = was.fs
	}
	random := rand.NewChaCha8([32]byte{byte(id), byte(time.Now().UnixMilli()), byte(time.Now().UnixMilli() >> 8)})
	dir, err := datadir.Open(vfs.NewFaulty(disk, func(o vfs.Op) error { return c.diskHook(id, o) }), "/a", datadir.Identity{Node: id}, random)
	c.ok(err)
	x := &testNode{id: id, fs: disk, dir: dir, cfg: c.config(id), images: make(chan metadataUpdate, 1<<16), sessions: map[int32]*fetchSession{}}
	image := c.register(x)
	if image == nil { // The controller is unreachable; a later start may succeed.
		c.ok(dir.Close())
		return
	}
	x.Replicas, err = Open(Options{
		Self: id, Dirs: []*datadir.Dir{x.dir}, Config: x.cfg, Now: time.Now, Log: slog.New(slog.DiscardHandler), Random: cryptorand.Reader,
		SendToBroker: func(ctx context.Context, to model.NodeID, fetcher int, q wire.Request) (wire.Response, error) {
			if fetcher > 0 && c.cannotDial.Load() {
				return nil, errNetwork
			}
			return c.callBroker(ctx, x, to, q)
		},
		SendBulk: func(ctx context.Context, to model.NodeID, _ int, q wire.Request) (wire.Response, error) {
			c.catchUpRequests.Add(1)
			return c.callBroker(ctx, x, to, q)
		},
		SendToController: func(_ context.Context, q wire.Request) (wire.Response, error) {
			if !x.alive.Load() {
				return nil, errNetwork
			}
			return c.callController(x, q)
		},
		BrokerEpoch: func() int64 { return x.epoch }, Fatal: func(error) {}, Heartbeat: func() {},
	}, image)
	c.ok(err)
	x.alive.Store(true)
	ctx, cancel := context.WithCancel(context.Background())
	x.stop = cancel
	x.all.Go(func() { x.Run(ctx) })
	x.all.Go(func() { c.publish(ctx, x) })
	x.all.Go(func() { c.sendHeartbeats(ctx, x) })
}

// diskHook injects write errors and delays the flusher's syncs, so that concurrent appends stay unsynced. It does
// not delay other syncs, because they run under locks, where the fake clock could not advance.
func (c *testCluster) diskHook(id model.NodeID, o vfs.Op) error {
	if path, ok := c.brokenDir.Load().(string); ok && id == 1 && o.Kind == vfs.OpWrite && strings.HasPrefix(o.Path, path+"/") {
		return errors.New("a damaged file")
	}
	if (o.Kind == vfs.OpSync || o.Kind == vfs.OpSyncFS) && c.syncDelay.Load() > 0 && bytes.Contains(debug.Stack(), []byte("(*flusher).flush")) {
		time.Sleep(time.Duration(id-1) * time.Duration(c.syncDelay.Load()))
	}
	return nil
}

// register registers a node and returns the image with its registration, or nil if the controller is unreachable.
// Later images are published to the node.
func (c *testCluster) register(x *testNode) *metadata.Image {
	c.t.Helper()
	q := wire.NewBrokerRegistrationRequest()
	q.BrokerID, q.LogDirs, q.PreviousBrokerEpoch = int32(x.id), []model.UUID{x.dir.Meta().Directory}, -1 // As after a crash.
	q.IncarnationID[0], q.IncarnationID[1], q.IncarnationID[15] = byte(time.Now().UnixMilli()), byte(time.Now().UnixMilli()>>8), 100
	for _, f := range controller.SupportedFeatures(x.cfg) {
		q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	resp, err := peers.As[*wire.BrokerRegistrationResponse](c.callController(x, q))
	if err != nil {
		return nil
	}
	if resp.ErrorCode != 0 {
		c.t.Fatal(wire.ErrorCode(resp.ErrorCode))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	image := c.mu.tracker.Image()
	x.epoch, c.mu.nodes[x.id] = resp.BrokerEpoch, x
	x.metadataEnd.Store(int64(image.End()))
	return image
}

// publish delivers images to a node in order, whenever it is reachable.
func (c *testCluster) publish(ctx context.Context, x *testNode) {
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return
		case p := <-x.images:
			for c.networkError(controllerID, x.id) != nil && ctx.Err() == nil {
				backoff.Sleep(ctx, 100*time.Millisecond)
			}
			if ctx.Err() != nil {
				return
			}
			if n%7 == 0 && c.batchImages.Load() {
				backoff.Sleep(ctx, time.Duration(n%5)*700*time.Millisecond)
				from := p.delta.From
				for more := len(x.images); more > 0; more-- {
					p = <-x.images
				}
				p.delta = metadata.Difference(from, p.image)
			}
			x.Publish(p.delta, p.image)
			x.metadataEnd.Store(int64(p.image.End()))
		}
	}
}

// sendHeartbeats sends a node's heartbeats.
func (c *testCluster) sendHeartbeats(ctx context.Context, x *testNode) {
	for ctx.Err() == nil {
		q := wire.NewBrokerHeartbeatRequest()
		q.BrokerID, q.BrokerEpoch, q.CurrentMetadataOffset = int32(x.id), x.epoch, x.metadataEnd.Load()-1
		if x.alive.Load() {
			q.ReplicaLogs = x.LogReports()
			_, _ = c.callController(x, q)
		}
		backoff.Sleep(ctx, time.Second)
	}
}

// kill stops a node abruptly. With power set, it also loses unsynced data.
func (c *testCluster) kill(id model.NodeID, power bool) {
	n := c.node(id)
	if !n.alive.Swap(false) {
		return
	}
	c.mu.Lock()
	left := n.fs.KillClone()
	if power {
		left = n.fs.CrashClone(c.random)
	}
	c.mu.Unlock()
	n.stop()
	n.all.Wait()
	n.Abandon()
	n.dir.Close()
	n.fs = left
}

func (c *testCluster) node(id model.NodeID) *testNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.nodes[id]
}

// setNetworkFault installs a network fault; nil removes it.
func (c *testCluster) setNetworkFault(f func(from, to model.NodeID) error) {
	c.mu.Lock()
	c.mu.fault = f
	c.mu.Unlock()
}

func (c *testCluster) ok(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *testCluster) apply(records ...metadata.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applyLocked(records...)
}

func (c *testCluster) applyLocked(records ...metadata.Record) {
	if len(records) == 0 {
		return
	}
	d, err := c.mu.tracker.Apply(c.mu.tracker.Image().End(), records)
	if err != nil {
		c.t.Error(err)
		return
	}
	for _, n := range c.mu.nodes {
		select {
		case n.images <- metadataUpdate{d, c.mu.tracker.Image()}:
		default: // The node is down and its queue is full.
		}
	}
}

// callController handles a request as the active controller.
func (c *testCluster) callController(from *testNode, q wire.Request) (resp wire.Response, err error) {
	if err := c.networkError(from.id, controllerID); err != nil {
		return nil, err
	}
	c.mu.Lock()
	image, rules, now := c.mu.tracker.Image(), c.mu.rules, time.Now()
	var records []metadata.Record
	switch q := q.(type) {
	case *wire.BrokerRegistrationRequest:
		records, resp = rules.BrokerRegistration(image, "", q, func(id model.NodeID) bool { return c.mu.judge.HasSession(id, now) })
	case *wire.BrokerHeartbeatRequest:
		c.mu.judge.Heartbeat(image, q, now)
		records, resp = c.mu.live.Heartbeat(image, q, now)
	case *wire.AlterPartitionRequest:
		records, resp = rules.AlterPartition(image, q)
	case *wire.AssignReplicasToDirsRequest:
		records, resp = rules.AssignReplicasToDirs(image, q)
	}
	c.applyLocked(records...)
	c.mu.Unlock()
	return resp, c.networkError(controllerID, from.id)
}

func (c *testCluster) networkError(from, to model.NodeID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.fault != nil {
		return c.mu.fault(from, to)
	}
	return nil
}

// callBroker delivers a request from one node to another and returns the response.
func (c *testCluster) callBroker(ctx context.Context, from *testNode, to model.NodeID, q wire.Request) (resp wire.Response, err error) {
	n := c.node(to)
	if !from.alive.Load() || !n.alive.Load() || c.networkError(from.id, to) != nil {
		return nil, errNetwork
	}
	switch q := q.(type) {
	case *wire.FetchRequest:
		resp = c.fetch(ctx, n, q)
	case *wire.ListOffsetsRequest:
		resp = c.listOffsets(n, q)
	}
	if !n.alive.Load() {
		return nil, errNetwork
	}
	return resp, c.networkError(to, from.id)
}

// fetch serves a follower as the Fetch API does, with fetch sessions and long polling.
func (c *testCluster) fetch(ctx context.Context, n *testNode, q *wire.FetchRequest) *wire.FetchResponse {
	resp := wire.NewFetchResponse()
	from := model.NodeID(q.ReplicaState.ReplicaID)
	c.mu.Lock()
	defer c.mu.Unlock()
	s := n.sessions[q.SessionID]
	switch {
	case q.SessionEpoch == -1:
		s = &fetchSession{epoch: -1, partitions: map[partitionID]wire.FetchRequestFetchPartition{}, highWatermarks: map[partitionID]model.Offset{}}
	case q.SessionEpoch == 0:
		s = &fetchSession{id: int32(c.mu.fetches) + 1, partitions: map[partitionID]wire.FetchRequestFetchPartition{}, highWatermarks: map[partitionID]model.Offset{}}
		delete(n.sessions, q.SessionID)
		n.sessions[s.id] = s
	case s == nil:
		resp.ErrorCode = int16(wire.FetchSessionIDNotFound)
		return resp
	case s.epoch != q.SessionEpoch:
		resp.ErrorCode = int16(wire.InvalidFetchSessionEpoch)
		return resp
	}
	s.epoch++
	c.mu.fetches++
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			s.partitions[partitionID{t.TopicID, p.Partition}] = p
			c.mu.listed++
		}
	}
	for _, t := range q.ForgottenTopicsData {
		for _, p := range t.Partitions {
			delete(s.partitions, partitionID{t.TopicID, p})
			delete(s.highWatermarks, partitionID{t.TopicID, p})
		}
	}
	resp.SessionID, resp.AcceptsUnsynced = s.id, n.id != 2 // Node 2 leads as Kafka and earlier releases do.
	late := time.Now().Add(time.Duration(q.MaxWaitMs) * time.Millisecond)
	for {
		woken := wake.NewSignal()
		waits := partition.NewFetchWait(woken, 1, partition.ReadToLogEnd)
		var waiting []*partition.Partition
		for id, p := range s.partitions {
			out, x, state := c.read(n, id, &p, q, from)
			if out.ErrorCode != 0 || len(out.Records) > 0 || out.DivergingEpoch.EndOffset >= 0 || s.highWatermarks[id] != model.Offset(out.HighWatermark) {
				s.highWatermarks[id] = model.Offset(out.HighWatermark)
				resp.Responses = append(resp.Responses, wire.FetchResponseFetchableTopicResponse{TopicID: id.topic, Partitions: []wire.FetchResponsePartitionData{out}})
			} else if x.AwaitData(state, waits) {
				waiting = append(waiting, x)
			} else {
				woken.Wake()
			}
		}
		if len(resp.Responses) == 0 {
			c.mu.Unlock()
			select {
			case <-woken:
			case <-time.After(time.Until(late)):
			case <-ctx.Done():
			}
			c.mu.Lock()
		}
		for _, x := range waiting {
			x.CancelAwaitData(waits)
		}
		if len(resp.Responses) > 0 || !time.Now().Before(late) || ctx.Err() != nil {
			return resp
		}
	}
}

func (c *testCluster) read(
	n *testNode, id partitionID, p *wire.FetchRequestFetchPartition, q *wire.FetchRequest, from model.NodeID,
) (out wire.FetchResponsePartitionData, x *partition.Partition, s partition.State) {
	out.Reset()
	out.PartitionIndex = id.index
	t := c.mu.tracker.Image().TopicByID(id.topic)
	if t == nil {
		out.ErrorCode = int16(wire.UnknownTopicID)
		return out, nil, s
	}
	x, err := n.Partition(model.Partition{Topic: t.Name, Index: id.index})
	if err != nil {
		out.ErrorCode = int16(wire.NotLeaderOrFollower)
		return out, nil, s
	}
	r, err := x.Read(partition.ReadRequest{
		From: model.Offset(p.FetchOffset), MaxBytes: int(p.PartitionMaxBytes), MinOneBatch: p.PartitionMaxBytes > 0, Isolation: partition.ReadToLogEnd,
		CurrentEpoch: model.Epoch(p.CurrentLeaderEpoch), LastEpoch: model.Epoch(p.LastFetchedEpoch), Start: model.Offset(p.LogStartOffset), Now: time.Now(),
		Synced: model.Offset(p.FetchOffset - p.UnsyncedOffsets), Unordered: p.UnsyncedOffsets > 0 || p.PartitionMaxBytes == 0,
		Follower: isr.Follower{ID: from, Epoch: q.ReplicaState.ReplicaEpoch}, CatchingUp: !slices.Contains(t.Partitions[id.index].ISR, from),
	})
	defer func() { r.View.Close() }() // The view is empty after an error.
	switch {
	case errors.Is(err, partition.ErrOutOfRange):
		out.ErrorCode = int16(wire.OffsetOutOfRange)
	case err != nil:
		out.ErrorCode = int16(wire.FencedLeaderEpoch)
	case r.Diverged != nil:
		out.DivergingEpoch.Epoch, out.DivergingEpoch.EndOffset = int32(r.Diverged.Epoch), int64(r.Diverged.End)
	default:
		out.HighWatermark, out.LogStartOffset = int64(r.State.HighWatermark), int64(r.State.Start)
		out.Records, err = r.View.Bytes(nil)
		c.ok(err)
		c.mu.sent[n.id] += len(out.Records)
	}
	return out, x, r.State
}

func (c *testCluster) listOffsets(n *testNode, q *wire.ListOffsetsRequest) *wire.ListOffsetsResponse {
	resp := wire.NewListOffsetsResponse()
	for _, t := range q.Topics {
		out := wire.ListOffsetsResponseListOffsetsTopicResponse{Name: t.Name}
		for _, p := range t.Partitions {
			a := wire.ListOffsetsResponseListOffsetsPartitionResponse{PartitionIndex: p.PartitionIndex, ErrorCode: int16(wire.NotLeaderOrFollower)}
			if x, err := n.Partition(model.Partition{Topic: t.Name, Index: p.PartitionIndex}); err == nil {
				a.ErrorCode, a.Offset = 0, int64(x.Log().Start())
			}
			out.Partitions = append(out.Partitions, a)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// create creates a topic with replicas on all nodes and leaders assigned round-robin.
func (c *testCluster) create(name string, partitions int, configs map[string]string) {
	c.t.Helper()
	topic := wire.NewTopicRecord()
	topic.Name = name
	copy(topic.TopicID[:], name)
	records := []metadata.Record{{Message: topic}}
	for i := range partitions {
		p := wire.NewPartitionRecord()
		p.TopicID, p.PartitionID, p.LeaderEpoch, p.PartitionEpoch = topic.TopicID, int32(i), 0, 0
		for j := range len(c.mu.nodes) {
			p.Replicas = append(p.Replicas, int32((i+j)%len(c.mu.nodes))+1)
		}
		p.Isr, p.Leader = p.Replicas, p.Replicas[0]
		records = append(records, metadata.Record{Message: p, Version: metadata.PartitionRecordVersion})
	}
	for k, v := range configs {
		records = append(records, metadata.Record{Message: metadata.ConfigRecord(metadata.Resource{Type: metadata.ResourceTopic, Name: name}, k, &v)})
	}
	c.apply(records...)
}

// reassignTo reassigns a partition.
func (c *testCluster) reassignTo(name string, index int32, to ...model.NodeID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	records, errs := c.mu.rules.Reassign(c.mu.tracker.Image(), []controller.Reassignment{
		{Partition: model.Partition{Topic: name, Index: index}, Replicas: to},
	}, false)
	c.applyLocked(records...)
	return errs[0]
}

func (c *testCluster) assignment(name string, index int32) *metadata.Partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.tracker.Image().Topic(name).Partitions[index]
}

// mustPartition returns a node's replica, waiting for the node to learn of it.
func (c *testCluster) mustPartition(id model.NodeID, name string, index int32) *partition.Partition {
	c.t.Helper()
	x, err := c.node(id).Partition(model.Partition{Topic: name, Index: index})
	for range 100 {
		if err == nil {
			break
		}
		time.Sleep(10 * time.Millisecond)
		x, err = c.node(id).Partition(model.Partition{Topic: name, Index: index})
	}
	c.ok(err)
	return x
}

// append appends on the leader, waiting until there is one.
func (c *testCluster) append(name string, index int32, value string) {
	c.t.Helper()
	for range 100 {
		if leader := c.assignment(name, index).Leader; leader != model.NoNode && c.node(leader).alive.Load() && c.appendAt(leader, name, index, value) == nil {
			return
		}
		time.Sleep(200 * time.Millisecond)
	}
	c.t.Fatalf("%s-%d has no leader", name, index)
}

func (c *testCluster) appendAt(id model.NodeID, name string, index int32, value string) error {
	c.t.Helper()
	x, err := c.node(id).Partition(model.Partition{Topic: name, Index: index})
	if err != nil {
		return err
	}
	b := record.NewBuilder(record.BuilderOptions{})
	c.ok(b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}))
	_, batch, err := b.Build(nil)
	c.ok(err)
	_, err = x.Append(batch, false, time.Now())
	return err
}

func contents(t *testing.T, x *partition.Partition) (all []string) {
	t.Helper()
	err := x.Log().Scan(x.Log().Start(), func(b record.Batch) error {
		all = append(all, fmt.Sprintf("%d@%d %x", b.BaseOffset(), b.LeaderEpoch(), b.CRC()))
		return nil
	})
	if err = background.IgnoreClosed(err); err != nil { // The replica may have been removed meanwhile.
		t.Error(err)
	}
	return all
}

// awaitConvergence waits until all live replicas are in the ISR and have the leader's log, fully committed.
func (c *testCluster) awaitConvergence(name string, within time.Duration) {
	c.t.Helper()
	began := time.Now()
	for {
		synctest.Wait() // A follower must not truncate or restart its log while that is being read.
		different := c.difference(name)
		if different == "" {
			return
		}
		if time.Since(began) > within {
			c.t.Fatalf("after %v: %s", within, different)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (c *testCluster) difference(name string) string {
	c.mu.Lock()
	parts := c.mu.tracker.Image().Topic(name).Partitions
	c.mu.Unlock()
	for i, p := range parts {
		if d := c.differs(model.Partition{Topic: name, Index: int32(i)}, p); d != "" {
			return fmt.Sprintf("%s-%d %+v: %s", name, i, p, d)
		}
	}
	return ""
}

// differs describes how a partition's replicas differ, or returns "" if they have converged.
func (c *testCluster) differs(name model.Partition, p *metadata.Partition) string {
	if p.Leader == model.NoNode || len(p.Adding)+len(p.Removing) > 0 {
		return "no leader, or a reassignment is in progress"
	}
	leader, err := c.node(p.Leader).Partition(name)
	if err != nil {
		return fmt.Sprintf("the leader: %v", err)
	}
	live := 0
	for i, id := range p.Replicas {
		if !c.node(id).alive.Load() {
			continue
		}
		live++
		x, err := c.node(id).Partition(name)
		if err != nil {
			return fmt.Sprintf("node %d: %v", id, err)
		}
		if got, want := contents(c.t, x), contents(c.t, leader); !slices.Equal(got, want) || x.Log().End() != leader.Log().End() {
			return fmt.Sprintf("node %d has %v, the leader %v", id, got, want)
		}
		if n := x.Stats(); n.HighWatermark != n.End {
			return fmt.Sprintf("node %d has high watermark %d and log end offset %d", id, n.HighWatermark, n.End)
		}
		if len(p.Directories) <= i || p.Directories[i] != c.node(id).dir.Meta().Directory {
			return fmt.Sprintf("the metadata lacks the log directory of node %d", id)
		}
	}
	if len(p.ISR) != live {
		return "not all are in sync"
	}
	return ""
}
