package replicas

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Under seeded broker, power and network failures, records acknowledged with acks=all must stay at their offsets,
// and all replicas must converge.
func TestClusterSimulation(t *testing.T) {
	acked := 0
	eachSeed(t, func(t *testing.T, seed uint64) {
		withCluster(t, 3, func(c *testCluster) {
			w := newClusterSimulation(c, seed, 3, 3)
			w.mode = []string{"isr", "chain"}[seed/2%2]
			w.run()
			acked += len(w.acked)
		})
	})
	if acked == 0 && !seeds.Single() {
		t.Error("nothing was acknowledged")
	}
}

type clusterSimulation struct {
	*testCluster
	size, parts   int  // Nodes, and partitions of the topic x.
	powerFailures bool // Power failures are simulated, so the topic uses durability=fsync.
	mode          string

	pending []pendingAppend
	acked   map[recordPosition]uint32 // The checksum of each acknowledged record.
	n       int
}

type recordPosition struct {
	part   int32
	offset model.Offset
}

// pendingAppend is a record that waits for its acknowledgement.
type pendingAppend struct {
	recordPosition
	crc    uint32
	at     *testNode
	leader *partition.Partition
	epoch  model.Epoch
}

func newClusterSimulation(c *testCluster, seed uint64, size, parts int) *clusterSimulation {
	c.random = rand.New(rand.NewPCG(seed, 0))
	c.batchImages.Store(true)
	c.syncDelay.Store(int64(seed%3) * int64(50*time.Millisecond))
	return &clusterSimulation{testCluster: c, size: size, parts: parts, acked: map[recordPosition]uint32{}, powerFailures: seed%2 == 0}
}

func (w *clusterSimulation) run() {
	w.createTopic()
	for range 60 {
		w.tick()
	}
	w.heal()
	w.verify()
}

func (w *clusterSimulation) createTopic() {
	durability := "os"
	if w.powerFailures {
		durability = "fsync"
	}
	w.create("x", w.parts, map[string]string{"durability": durability, "min.insync.replicas": "2", "replication.mode": w.mode})
}

// tick performs one random action and advances the clock.
func (w *clusterSimulation) tick() {
	w.step()
	w.consume(model.NodeID(w.random.IntN(w.size)+1), int32(w.random.IntN(w.parts)))
	time.Sleep(time.Duration(w.random.IntN(100)) * time.Millisecond)
	w.collectAcks()
}

// heal ends all faults.
func (w *clusterSimulation) heal() {
	w.setNetworkFault(nil)
	for _, id := range w.random.Perm(w.size) {
		w.start(model.NodeID(id + 1))
		time.Sleep(time.Duration(w.random.IntN(5)) * time.Second)
	}
}

func (w *clusterSimulation) verify() {
	w.awaitConvergence("x", 2*time.Minute)
	w.collectAcks()
	for at, crc := range w.acked {
		w.check(at, crc)
	}
}

func (w *clusterSimulation) step() {
	id := model.NodeID(w.random.IntN(w.size) + 1)
	switch n := w.random.IntN(100); {
	case n < 70:
		for range 5 { // Some of these appends reach the leader.
			w.send(model.NodeID(w.random.IntN(w.size)+1), int32(w.random.IntN(w.parts)))
		}
	case n < 76:
		time.Sleep(time.Duration(w.random.IntN(15)) * time.Second)
	case n < 80:
		w.kill(id, w.powerFailures && w.random.IntN(2) == 0)
	case n < 82: // Two or three at once.
		for i := range model.NodeID(2 + w.random.IntN(2)) {
			w.kill((id+i)%model.NodeID(w.size)+1, w.powerFailures)
		}
	case n < 84:
		w.reassign(int32(w.random.IntN(w.parts)))
	case n < 85:
		w.replaceDisk(id)
	case n < 90:
		w.start(id)
	case n < 94:
		w.setNetworkFault(func(from, to model.NodeID) error {
			if from == id || to == id {
				return errNetwork
			}
			return nil
		})
	case n < 96:
		random := rand.New(rand.NewPCG(w.random.Uint64(), 0))
		w.setNetworkFault(func(model.NodeID, model.NodeID) error {
			if random.IntN(3) == 0 {
				return errNetwork
			}
			return nil
		})
	default:
		w.setNetworkFault(nil)
	}
}

// replaceDisk replaces a node's disk if the other nodes have all its data.
func (w *clusterSimulation) replaceDisk(id model.NodeID) {
	w.setNetworkFault(nil)
	time.Sleep(10 * time.Second) // Wait, so that no broker session is about to expire.
	for id := range model.NodeID(w.size) {
		if !w.node(id + 1).alive.Load() {
			return
		}
	}
	if w.difference("x") != "" {
		return
	}
	w.kill(id, false)
	w.node(id).fs = vfs.NewMem()
	time.Sleep(20 * time.Second) // Wait for the node's broker session to expire.
	w.start(id)
}

// reassign moves a partition to two or three random nodes.
func (w *clusterSimulation) reassign(part int32) {
	var to []model.NodeID
	for _, id := range w.random.Perm(3)[:2+w.random.IntN(2)] {
		to = append(to, model.NodeID(id+1))
	}
	_ = w.reassignTo("x", part, to...) // This fails if a node is down.
}

// send appends on a node if that node considers itself the leader. The node's view may be out of date.
func (w *clusterSimulation) send(id model.NodeID, part int32) {
	at := w.node(id)
	if !at.alive.Load() {
		return
	}
	x, err := at.Partition(model.Partition{Topic: "x", Index: part})
	if err != nil {
		return
	}
	w.n++
	b := record.NewBuilder(record.BuilderOptions{})
	w.ok(b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: fmt.Append(nil, w.n)}))
	_, batch, err := b.Build(nil)
	w.ok(err)
	if a, err := x.Append(batch, true, time.Now()); err == nil {
		epoch, _ := x.Epoch()
		w.pending = append(w.pending, pendingAppend{recordPosition{part, a.Base}, batch.CRC(), at, x, epoch})
	}
}

// consume reads from any replica, as a consumer may. The records that it gets must survive too.
func (w *clusterSimulation) consume(id model.NodeID, part int32) {
	at := w.node(id)
	if !at.alive.Load() {
		return
	}
	x, err := at.Partition(model.Partition{Topic: "x", Index: part})
	if err != nil {
		return
	}
	r, err := x.Read(partition.ReadRequest{MaxBytes: 1 << 20, CurrentEpoch: model.NoEpoch, LastEpoch: model.NoEpoch, AllowFollower: true})
	if err != nil {
		return
	}
	defer r.View.Close()
	given, err := r.View.Bytes(nil)
	w.ok(err)
	for len(given) > 0 {
		b, rest, err := record.Next(given)
		w.ok(err)
		p := recordPosition{part, b.BaseOffset()}
		if was, known := w.acked[p]; known && was != b.CRC() {
			w.t.Errorf("node %d returns a different record at %d of x-%d than was acknowledged, or read before", id, p.offset, part)
		}
		w.acked[p], given = b.CRC(), rest
	}
}

// collectAcks records the appends that their leaders have acknowledged.
func (w *clusterSimulation) collectAcks() {
	left := w.pending[:0]
	for _, s := range w.pending {
		done, err := s.leader.Acknowledged(s.offset+1, s.epoch)
		switch {
		case !s.at.alive.Load() || err != nil: // The outcome is unknown.
		case done:
			w.acked[s.recordPosition] = s.crc
		default:
			left = append(left, s)
		}
	}
	w.pending = left
}

func (w *clusterSimulation) check(at recordPosition, crc uint32) {
	w.t.Helper()
	x := w.mustPartition(w.assignment("x", at.part).Leader, "x", at.part)
	found := false
	w.ok(x.Log().Scan(at.offset, func(b record.Batch) error {
		found = found || b.BaseOffset() == at.offset && b.CRC() == crc
		return nil
	}))
	if !found {
		w.t.Errorf("x-%d: the record at %d was acknowledged or read, and is gone", at.part, at.offset)
	}
}
