package uploader

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// content reduces the batches of a state topic to what a restore needs.
type content interface {
	apply(record.Batch) error
	// records returns equal records for equal content, so that an idle consumer's commits cause no uploads.
	records() ([]backup.Record, error)
}

func newContent(topic string) content {
	if topic == metadata.ShareStateTopic {
		return shareContent{share.New(share.Options{})}
	}
	return &compacted{onlyOffsets: topic == metadata.OffsetsTopic, latest: map[string]entry{}, pending: map[model.ProducerID][]entry{}}
}

// shareContent replays the share state topic, in which the latest record of a key is only a change.
type shareContent struct{ machine *share.Machine }

func (c shareContent) apply(b record.Batch) error {
	if b.IsControl() {
		return nil
	}
	for r, err := range b.Records(0) {
		if err == nil {
			err = c.machine.Apply(coordinator.Origin{Offset: r.Offset}, r.Key, r.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c shareContent) records() (records []backup.Record, _ error) {
	for _, r := range share.Snapshots(c.machine.States(), time.UnixMilli(0)) {
		records = append(records, backup.Record{Key: r.Key, Value: r.Value})
	}
	return records, nil
}

// compacted holds the latest value of each key, without those of open and aborted transactions.
type compacted struct {
	// onlyOffsets drops the records of groups and their members.
	onlyOffsets bool
	latest      map[string]entry
	pending     map[model.ProducerID][]entry
}

type entry struct {
	backup.Record
	offset model.Offset
}

func (c *compacted) apply(b record.Batch) error {
	if b.IsControl() {
		return c.applyMarker(b)
	}
	for r, err := range b.Records(0) {
		if err != nil {
			return err
		}
		if c.onlyOffsets && (len(r.Key) < 2 || binary.BigEndian.Uint16(r.Key) > uint16(wire.OffsetCommitRecordType)) {
			continue
		}
		e := entry{backup.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Timestamp: r.Timestamp}, r.Offset}
		if c.onlyOffsets { // A legacy offset record differs only in its type, and means the same key.
			binary.BigEndian.PutUint16(e.Key, uint16(wire.OffsetCommitRecordType))
		}
		if b.IsTransactional() {
			c.pending[b.ProducerID()] = append(c.pending[b.ProducerID()], e)
		} else {
			c.put(e)
		}
	}
	return nil
}

func (c *compacted) applyMarker(b record.Batch) error {
	if b.Count() == 0 { // Compaction has removed the marker and its transaction.
		return nil
	}
	marker, err := b.Control()
	if err != nil {
		return err
	}
	if marker.Type == record.Commit {
		for _, e := range c.pending[b.ProducerID()] {
			c.put(e)
		}
	}
	delete(c.pending, b.ProducerID())
	return nil
}

// put lets the later record take precedence, as the group coordinator does, even if the earlier one is committed after it.
func (c *compacted) put(e entry) {
	if old, ok := c.latest[string(e.Key)]; !ok || old.offset < e.offset {
		c.latest[string(e.Key)] = e
	}
}

func (c *compacted) records() (records []backup.Record, err error) {
	c.dropTombstones()
	order := func(a, b entry) int { return cmp.Compare(a.offset, b.offset) }
	if c.onlyOffsets {
		order = func(a, b entry) int { return bytes.Compare(a.Key, b.Key) }
	}
	for _, e := range slices.SortedFunc(maps.Values(c.latest), order) {
		if e.Value == nil {
			continue
		}
		if c.onlyOffsets {
			if e.Record, err = withoutTimes(e.Record); err != nil {
				return nil, err
			}
		}
		records = append(records, e.Record)
	}
	return records, nil
}

// dropTombstones forgets the tombstones that precede all open transactions.
func (c *compacted) dropTombstones() {
	oldest := model.Offset(math.MaxInt64)
	for _, entries := range c.pending {
		oldest = min(oldest, entries[0].offset)
	}
	maps.DeleteFunc(c.latest, func(_ string, e entry) bool { return e.Value == nil && e.offset < oldest })
}

// withoutTimes returns a committed offset without its timestamps, which a restore replaces anyway.
func withoutTimes(r backup.Record) (backup.Record, error) {
	v := wire.NewOffsetCommitRecordValue()
	if _, err := wire.ReadCoordinatorValue(r.Value, v); err != nil {
		return r, err
	}
	v.CommitTimestamp, v.ExpireTimestamp = 0, -1
	value, err := wire.AppendCoordinatorValue(nil, v, backup.OffsetVersion)
	return backup.Record{Key: r.Key, Value: value}, err
}
