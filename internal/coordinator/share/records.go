package share

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// recordWriter collects the records of one input, each in a batch of its own. They point into its buffer and are
// valid until the next input.
type recordWriter struct {
	batches []coordinator.Batch
	buffer  []byte
}

// maxReusedBuffer is the largest record buffer that is reused.
const maxReusedBuffer = 64 << 10

func (w *recordWriter) reset() {
	w.batches, w.buffer = w.batches[:0], w.buffer[:0]
	if cap(w.buffer) > maxReusedBuffer {
		*w = recordWriter{}
	}
}

func (w *recordWriter) snapshot(k Key, e *entry, now time.Time) {
	v := &wire.ShareSnapshotRecordValue{
		SnapshotEpoch: e.snapshotEpoch, StateEpoch: e.StateEpoch, LeaderEpoch: int32(e.LeaderEpoch), StartOffset: int64(e.Start),
		DeliveryCompleteCount: e.Complete, CreateTimestamp: e.created, WriteTimestamp: now.UnixMilli(),
	}
	v.StateBatches = appendWire(v.StateBatches, e.Batches)
	w.add(&wire.ShareSnapshotRecordKey{GroupID: k.Group, TopicID: k.Topic, Partition: k.Partition}, v)
}

func (w *recordWriter) update(k Key, snapshotEpoch int32, s State) {
	v := &wire.ShareUpdateRecordValue{SnapshotEpoch: snapshotEpoch, LeaderEpoch: int32(s.LeaderEpoch), StartOffset: int64(s.Start), DeliveryCompleteCount: s.Complete}
	v.StateBatches = appendWire(v.StateBatches, s.Batches)
	w.add(&wire.ShareUpdateRecordKey{GroupID: k.Group, TopicID: k.Topic, Partition: k.Partition}, v)
}

func (w *recordWriter) tombstone(k Key) {
	w.add(&wire.ShareSnapshotRecordKey{GroupID: k.Group, TopicID: k.Topic, Partition: k.Partition}, nil)
}

func (w *recordWriter) add(key wire.CoordinatorKey, value wire.Message) {
	var r coordinator.Record
	r.Key = w.take(wire.AppendCoordinatorKey(w.buffer, key))
	if value != nil {
		r.Value = w.take(wire.AppendCoordinatorValue(w.buffer, value, 0))
	}
	w.batches = append(w.batches, coordinator.Batch{Records: []coordinator.Record{r}})
}

// take makes grown the buffer and returns what was added to it.
func (w *recordWriter) take(grown []byte, err error) []byte {
	if err != nil { // Only a group ID can be too long, and it was checked or came from a record.
		panic(fmt.Sprintf("share: encode a record: %v", err))
	}
	added := grown[len(w.buffer):len(grown):len(grown)]
	w.buffer = grown
	return added
}

// Apply implements [coordinator.Machine].
func (m *Machine) Apply(o coordinator.Origin, key, value []byte) error {
	m.end = o.Offset + 1
	k, err := wire.ReadCoordinatorKey(key, wire.NewShareKey)
	if err == nil {
		switch k := k.(type) {
		case *wire.ShareSnapshotRecordKey:
			err = m.applySnapshot(Key{k.GroupID, k.TopicID, k.Partition}, o.Offset, value)
		case *wire.ShareUpdateRecordKey:
			err = m.applyUpdate(Key{k.GroupID, k.TopicID, k.Partition}, value)
		}
	}
	if err != nil && !errors.Is(err, wire.ErrVersion) {
		return fmt.Errorf("share: record at offset %d: %w", o.Offset, err)
	}
	return nil
}

func (m *Machine) applySnapshot(k Key, at model.Offset, value []byte) error {
	e := m.entries[k]
	if value == nil {
		if e != nil {
			m.opts.Memory.Add(-entryBytes - len(k.Group) - batchBytes*len(e.Batches))
			delete(m.entries, k)
		}
		return nil
	}
	v := wire.NewShareSnapshotRecordValue()
	if _, err := wire.ReadCoordinatorValue(value, v); err != nil {
		return err
	}
	if e == nil {
		e, k.Group = new(entry), strings.Clone(k.Group)
		m.entries[k] = e
		m.opts.Memory.Add(entryBytes + len(k.Group))
	}
	e.snapshotEpoch, e.snapshot, e.created, e.updates = v.SnapshotEpoch, at, v.CreateTimestamp, 0
	start := model.Offset(v.StartOffset)
	m.setState(e, State{v.StateEpoch, model.Epoch(v.LeaderEpoch), start, v.DeliveryCompleteCount, Normalize(fromWire(v.StateBatches), start)})
	return nil
}

func (m *Machine) applyUpdate(k Key, value []byte) error {
	e := m.entries[k]
	if e == nil || value == nil {
		// The update's snapshot was pruned, so a later snapshot or tombstone replaces both.
		return nil
	}
	v := wire.NewShareUpdateRecordValue()
	if _, err := wire.ReadCoordinatorValue(value, v); err != nil {
		return err
	}
	s := e.State
	if v.StartOffset != int64(model.NoOffset) {
		s.Start = model.Offset(v.StartOffset)
	}
	if v.LeaderEpoch != int32(model.NoEpoch) {
		s.LeaderEpoch = model.Epoch(v.LeaderEpoch)
	}
	s.Complete, s.Batches = v.DeliveryCompleteCount, merge(s.Batches, Normalize(fromWire(v.StateBatches), s.Start), s.Start)
	e.updates++
	m.setState(e, s)
	return nil
}

// setState replaces an entry's state. The old batches are not modified, because results may refer to them.
func (m *Machine) setState(e *entry, s State) {
	m.opts.Memory.Add(batchBytes * (len(s.Batches) - len(e.Batches)))
	e.State, e.fence = s, max(e.fence, s.LeaderEpoch)
}

// ApplyMarker implements [coordinator.Machine]. The state topic has no transactions.
func (m *Machine) ApplyMarker(coordinator.Origin, bool) error { return nil }
