package broker

import (
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// maxCoordinatorBatch is the most bytes of a batch in a coordinator's topic: the
// default of max.message.bytes, which those topics keep.
const maxCoordinatorBatch = 1 << 20

// maxNeeds bounds the transaction shards waiting for producer ids. All of the default 50 wait at startup. A shard
// beyond the limit retries after a second.
const maxNeeds = 1000

// coordinators are this node's shards of the two coordinators.
type coordinators struct {
	b            *Broker
	groups, txns *coordinator.Runtime
	memory       *coordinator.Memory
	markers      *markers
	needs        chan int32 // Shards that need producer ids.
	mu           struct {
		sync.Mutex
		led map[string]*metadata.Topic // The topics as last applied to the shards.
		// quiet is the time until which warnings about oversized records are suppressed.
		quiet time.Time
	}
}

func newCoordinators(b *Broker) *coordinators {
	c := &coordinators{b: b, markers: newMarkers(b.log("coordinator")), needs: make(chan int32, maxNeeds)}
	c.memory = coordinator.NewMemory(b.config.Coordinators.MemoryBytes)
	c.mu.led = map[string]*metadata.Topic{}
	c.groups = coordinator.NewRuntime(coordinator.Options{
		Name: "group", New: c.newGroups, Now: b.opts.Now, Log: b.log("coordinator"), MaxBatch: maxCoordinatorBatch,
		Codec: record.Codec(b.config.Coordinators.Groups.OffsetsCodec), Memory: c.memory, Patience: b.config.Coordinators.Groups.CommitTimeout,
		Send: c.sendOfGroups,
	})
	c.txns = coordinator.NewRuntime(coordinator.Options{
		Name: "transaction", New: c.newTxns, Now: b.opts.Now, Log: b.log("coordinator"), MaxBatch: maxCoordinatorBatch, Send: c.send,
		Memory: c.memory,
	})
	return c
}

func (c *coordinators) newGroups(shard int32, share *coordinator.Share) coordinator.Machine {
	image := c.b.quorum.Image()
	return group.New(group.Options{
		Shard: shard, Settings: c.b.configIn(image).Coordinators.Groups, Image: image, Rand: newRand(), MaxBatch: maxCoordinatorBatch, Memory: share,
	})
}

func newRand() *rand.Rand {
	var seed [16]byte
	_, _ = crand.Read(seed[:]) // Never fails.
	return rand.New(rand.NewPCG(binary.LittleEndian.Uint64(seed[:8]), binary.LittleEndian.Uint64(seed[8:])))
}

func (c *coordinators) newTxns(_ int32, share *coordinator.Share) coordinator.Machine {
	image := c.b.quorum.Image()
	return txn.New(txn.Options{
		Settings: c.b.configIn(image).Coordinators.Txn, TransactionVersion: image.Feature(controller.TransactionVersion), MaxBatch: maxCoordinatorBatch,
		Memory: share,
	})
}

// start connects the marker writer and loads the shards. The API must exist by now.
func (c *coordinators) start(ctx context.Context, image *metadata.Image) {
	others := newCouriers(ctx, c.b.cluster.AskNode, c.b.running.Go)
	c.markers.write = func(p model.Partition, m partition.Marker, done func(error)) {
		leader := c.b.leaderOf(p)
		switch leader {
		case c.b.self():
			c.b.api.WriteMarker(p, m, done)
		case model.NoNode:
			done(wire.LeaderNotAvailable)
		default:
			others.send(leader, p, m, done)
		}
	}
	c.markers.exists = func(p model.Partition) bool {
		t := c.b.quorum.Image().Topic(p.Topic)
		return t != nil && int(p.Index) < len(t.Partitions)
	}
	c.markers.written = func(shard int32, news txn.MarkersWritten) error {
		if err := c.txns.Submit(shard, news, nil); errors.Is(err, coordinator.ErrUnavailable) {
			return err
		}
		return nil // If the shard has moved, its new owner resends the markers.
	}
	c.b.running.Go(func() { c.run(ctx) })
	c.b.running.Go(func() { c.markers.run(ctx) })
	c.publish(nil, image)
}

// leaderOf returns a partition's leader, or model.NoNode.
func (b *Broker) leaderOf(p model.Partition) model.NodeID {
	if t := b.quorum.Image().Topic(p.Topic); t != nil && int(p.Index) < len(t.Partitions) {
		return t.Partitions[p.Index].Leader
	}
	return model.NoNode
}

// publish loads the shards that this node leads in the image, at their leader epochs, and unloads the others.
func (c *coordinators) publish(d *metadata.Delta, i *metadata.Image) {
	c.follow(c.groups, controller.OffsetsTopic, i)
	c.follow(c.txns, controller.TransactionsTopic, i)
	settings := c.b.configIn(i).Coordinators
	c.groups.Tell(group.News{Image: i, Delta: d, Settings: &settings.Groups})
	c.txns.Tell(txn.News{Settings: settings.Txn, TransactionVersion: i.Feature(controller.TransactionVersion)})
}

func (c *coordinators) follow(r *coordinator.Runtime, name string, i *metadata.Image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, was := i.Topic(name), c.mu.led[name]
	if t == was {
		return
	}
	c.mu.led[name] = t
	if was != nil && (t == nil || t.ID != was.ID) { // The topic was deleted.
		for p := range was.Partitions {
			r.Resign(int32(p))
		}
	}
	if t == nil {
		return
	}
	for p, state := range t.Partitions {
		if state.Leader != c.b.self() {
			r.Resign(int32(p))
			continue
		}
		replica, err := c.b.replicas.Load().Partition(model.Partition{Topic: name, Index: int32(p)})
		if err != nil {
			c.b.log("coordinator").Error("coordinator cannot open its local replica, resigning", "topic", name, "partition", p, "err", err)
			r.Resign(int32(p))
			continue
		}
		r.Lead(int32(p), state.LeaderEpoch, coordLog{replica, c.b.opts.Now})
	}
}

// send performs an action requested by a transaction shard's state machine.
func (c *coordinators) send(shard int32, epoch model.Epoch, what any) {
	switch what := what.(type) {
	case txn.WriteMarkers:
		c.markers.start(shard, epoch, what)
	case txn.NeedProducerIDs:
		select {
		case c.needs <- shard:
		default: // Shards that get none ask again.
		}
	case txn.TimedOut:
		c.b.log("coordinator").Info("transaction timed out, aborting", "txn", what.TransactionalID, "producer", what.ProducerID, "epoch", what.Epoch, "after", what.OpenFor)
	}
}

// sendOfGroups logs an event from a group shard's state machine.
func (c *coordinators) sendOfGroups(_ int32, _ model.Epoch, what any) {
	large, ok := what.(group.TooLarge)
	if !ok || !c.maySay() {
		return
	}
	c.b.log("coordinator").Warn("group metadata record is too large, rejecting the member; subscribe to fewer topics, or split them across several groups",
		"group", large.Group, "bytes", large.Bytes, "limit", large.Limit)
}

// maySay rate-limits the warning about oversized records, because clients retry every few seconds.
func (c *coordinators) maySay() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.b.opts.Now()
	if now.Before(c.mu.quiet) {
		return false
	}
	c.mu.quiet = now.Add(fullPause)
	return true
}

// idsPerShard is how many producer ids a shard of transactions gets at a time.
const idsPerShard = 100

// fullPause is the minimum interval between warnings about the memory limit or oversized records.
const fullPause = time.Minute

// run allocates producer ids for the shards and logs memory limit rejections, until ctx ends.
func (c *coordinators) run(ctx context.Context) {
	look := time.NewTicker(fullPause)
	defer look.Stop()
	refused := uint64(0)
	for {
		select {
		case <-look.C:
			if n := c.memory.Refused(); n > refused {
				c.b.log("coordinator").Warn("coordinator memory limit reached, rejecting new groups, members, offsets and transactional ids; raise coordinator.memory.max.bytes, or delete unused ones",
					"held", c.memory.Held(), "limit", c.memory.Limit(), "refused", n-refused)
				refused = n
			}
		case shard := <-c.needs:
			first, end := c.b.api.ProducerIDs(ctx, idsPerShard)
			_ = c.txns.Submit(shard, txn.ProducerIDs{First: first, End: end}, nil) // It may have moved.
		case <-ctx.Done():
			return
		}
	}
}

// close ends the shards.
func (c *coordinators) close() {
	c.groups.Close()
	c.txns.Close()
}
