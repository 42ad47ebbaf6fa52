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
		inCluster(t, 3, func(c *cluster) {
			w := newClusterWorld(c, seed, 3, 3)
			w.mode = []string{"isr", "chain"}[seed/2%2]
			w.play()
			acked += len(w.acked)
		})
	})
	if acked == 0 && !seeds.Single() {
		t.Error("nothing was acknowledged")
	}
}

type clusterWorld struct {
	*cluster
	size, parts int  // Nodes, and partitions of the topic x.
	power       bool // Power failures are simulated, so the topic uses durability=fsync.
	mode        string

	pending []sent
	acked   map[place]uint32 // Checksums.
	n       int
}

type place struct {
	part   int32
	offset model.Offset
}

// sent is a record that waits for its acknowledgement.
type sent struct {
	place
	crc    uint32
	at     *life
	leader *partition.Partition
	epoch  model.Epoch
}

func newClusterWorld(c *cluster, seed uint64, size, parts int) *clusterWorld {
	c.random = rand.New(rand.NewPCG(seed, 0))
	c.late.Store(true)
	c.sync.Store(int64(seed%3) * int64(50*time.Millisecond))
	return &clusterWorld{cluster: c, size: size, parts: parts, acked: map[place]uint32{}, power: seed%2 == 0}
}

func (w *clusterWorld) play() {
	w.begin()
	for range 60 {
		w.pass()
	}
	w.calm()
	w.verify()
}

func (w *clusterWorld) begin() {
	durability := "os"
	if w.power {
		durability = "fsync"
	}
	w.create("x", w.parts, map[string]string{"durability": durability, "min.insync.replicas": "2", "replication.mode": w.mode})
}

// pass performs one random action and advances the clock.
func (w *clusterWorld) pass() {
	w.step()
	w.look(model.NodeID(w.random.IntN(w.size)+1), int32(w.random.IntN(w.parts)))
	time.Sleep(time.Duration(w.random.IntN(100)) * time.Millisecond)
	w.hear()
}

// calm ends all faults.
func (w *clusterWorld) calm() {
	w.fault(nil)
	for _, id := range w.random.Perm(w.size) {
		w.start(model.NodeID(id + 1))
		time.Sleep(time.Duration(w.random.IntN(5)) * time.Second)
	}
}

func (w *clusterWorld) verify() {
	w.same("x", 2*time.Minute)
	w.hear()
	for at, crc := range w.acked {
		w.check(at, crc)
	}
}

func (w *clusterWorld) step() {
	id := model.NodeID(w.random.IntN(w.size) + 1)
	switch n := w.random.IntN(100); {
	case n < 70:
		for range 5 { // Some of these reach the leader.
			w.send(model.NodeID(w.random.IntN(w.size)+1), int32(w.random.IntN(w.parts)))
		}
	case n < 76:
		time.Sleep(time.Duration(w.random.IntN(15)) * time.Second)
	case n < 80:
		w.kill(id, w.power && w.random.IntN(2) == 0)
	case n < 82: // Two or three at once.
		for i := range model.NodeID(2 + w.random.IntN(2)) {
			w.kill((id+i)%model.NodeID(w.size)+1, w.power)
		}
	case n < 84:
		w.reassign(int32(w.random.IntN(w.parts)))
	case n < 85:
		w.wipe(id)
	case n < 90:
		w.start(id)
	case n < 94:
		w.fault(func(from, to model.NodeID) error {
			if from == id || to == id {
				return errNetwork
			}
			return nil
		})
	case n < 96:
		random := rand.New(rand.NewPCG(w.random.Uint64(), 0))
		w.fault(func(model.NodeID, model.NodeID) error {
			if random.IntN(3) == 0 {
				return errNetwork
			}
			return nil
		})
	default:
		w.fault(nil)
	}
}

// wipe replaces a node's disk if the other nodes have all its data.
func (w *clusterWorld) wipe(id model.NodeID) {
	w.fault(nil)
	time.Sleep(10 * time.Second) // Afterwards no broker session is about to expire.
	for id := range model.NodeID(w.size) {
		if !w.node(id + 1).runs.Load() {
			return
		}
	}
	if w.difference("x") != "" {
		return
	}
	w.kill(id, false)
	w.node(id).fs = vfs.NewMem()
	time.Sleep(20 * time.Second) // Wait for its broker session to expire.
	w.start(id)
}

// reassign moves a partition to two or three random nodes.
func (w *clusterWorld) reassign(part int32) {
	var to []model.NodeID
	for _, id := range w.random.Perm(3)[:2+w.random.IntN(2)] {
		to = append(to, model.NodeID(id+1))
	}
	_ = w.move("x", part, to...) // This fails if a node is down.
}

// send appends on a node if it considers itself the leader, which may be out of date.
func (w *clusterWorld) send(id model.NodeID, part int32) {
	at := w.node(id)
	if !at.runs.Load() {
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
		w.pending = append(w.pending, sent{place{part, a.Base}, batch.CRC(), at, x, epoch})
	}
}

// look reads from any replica, as a consumer may. The records that it gets must survive too.
func (w *clusterWorld) look(id model.NodeID, part int32) {
	at := w.node(id)
	if !at.runs.Load() {
		return
	}
	x, err := at.Partition(model.Partition{Topic: "x", Index: part})
	if err != nil {
		return
	}
	r, err := x.Read(partition.Want{MaxBytes: 1 << 20, Believes: model.NoEpoch, LastEpoch: model.NoEpoch, Anywhere: true})
	if err != nil {
		return
	}
	defer r.View.Close()
	given, err := r.View.Bytes(nil)
	w.ok(err)
	for len(given) > 0 {
		b, rest, err := record.Next(given)
		w.ok(err)
		p := place{part, b.BaseOffset()}
		if was, known := w.acked[p]; known && was != b.CRC() {
			w.t.Errorf("node %d returns a different record at %d of x-%d than was acknowledged, or read before", id, p.offset, part)
		}
		w.acked[p], given = b.CRC(), rest
	}
}

// hear records the appends that their leaders have acknowledged.
func (w *clusterWorld) hear() {
	left := w.pending[:0]
	for _, s := range w.pending {
		done, err := s.leader.Acknowledged(s.offset+1, s.epoch)
		switch {
		case !s.at.runs.Load() || err != nil: // The outcome is unknown.
		case done:
			w.acked[s.place] = s.crc
		default:
			left = append(left, s)
		}
	}
	w.pending = left
}

func (w *clusterWorld) check(at place, crc uint32) {
	w.t.Helper()
	x := w.part(w.decided("x", at.part).Leader, "x", at.part)
	found := false
	w.ok(x.Log().Scan(at.offset, func(b record.Batch) error {
		found = found || b.BaseOffset() == at.offset && b.CRC() == crc
		return nil
	}))
	if !found {
		w.t.Errorf("x-%d: the record at %d was acknowledged or read, and is gone", at.part, at.offset)
	}
}
