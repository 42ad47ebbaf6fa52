package bridge

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Two different IDs for the same records count as a branch, which makes stores truncate and consumers repeat records. Replicas
// differ in what retention, compaction and repair have left of an epoch. So a checksum or a parent is stated only if the batches
// prove it, and is 0 otherwise.

// leaderEpochs caches the epochs of a published partition. It has at most one entry for each leader epoch in the log.
type leaderEpochs struct {
	mu    sync.Mutex
	known map[model.Epoch]rfc46.Epoch
}

// leaderEpochOf returns the epoch of a published batch, or the zero Epoch.
func (p *meshPartition) leaderEpochOf(b record.Batch) rfc46.Epoch {
	if !hasOwnEpoch(b) {
		return rfc46.Epoch{}
	}
	c, epoch := &p.leaderEpochs, b.LeaderEpoch()
	c.mu.Lock()
	e, isKnown := c.known[epoch]
	c.mu.Unlock()
	if isKnown {
		return e
	}
	e, parent := p.readLeaderEpoch(epoch)
	if parent != model.NoEpoch {
		before, _ := p.readLeaderEpoch(parent)
		e.Parent = before.ID
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil {
		c.known = map[model.Epoch]rfc46.Epoch{}
	}
	if e.ID != 0 {
		c.known[epoch] = e
	}
	return e
}

// readLeaderEpoch returns an epoch without its parent, and the leader epoch of the record before it if that is certain.
func (p *meshPartition) readLeaderEpoch(epoch model.Epoch) (e rfc46.Epoch, parent model.Epoch) {
	starts, _, _, err := p.replica.Epochs(p.epoch)
	i := slices.IndexFunc(starts, func(s commitlog.EpochStart) bool { return s.Epoch == epoch })
	if err != nil || i < 0 {
		return rfc46.Epoch{}, model.NoEpoch
	}
	// The start is the original one only if an earlier epoch's batch ends there. A batch that cannot be read proves nothing.
	base, parent := starts[i].Start, model.NoEpoch
	if b, _ := p.batchFrom(base - 1); b != nil && b.End() == base && hasOwnEpoch(b) && b.LeaderEpoch() < epoch {
		parent = b.LeaderEpoch()
	}
	var checksum uint32
	if base == 0 || parent != model.NoEpoch {
		if b, _ := p.batchFrom(base); b != nil && b.BaseOffset() == base && b.LeaderEpoch() == epoch && isUnchanged(b) {
			checksum = checksumOf(b)
		}
	}
	return rfc46.Epoch{ID: rfc46.LeaderEpochID(int32(epoch), checksum), Base: uint64(base)}, parent
}

// checksumOf returns a CRC of a batch's records and their time. The batch's own CRC also covers its producer, which a backup removes.
func checksumOf(b record.Batch) uint32 {
	sum := crc32.ChecksumIEEE(binary.BigEndian.AppendUint64(nil, uint64(b.MaxTimestamp())))
	return crc32.Update(sum, crc32.IEEETable, b.Payload())
}

// hasOwnEpoch reports whether a batch has the leader epoch of all its offsets. The placeholder that a repair writes for lost
// batches may span several.
func hasOwnEpoch(b record.Batch) bool {
	return b.LeaderEpoch() > model.NoEpoch && (b.Count() > 0 || b.MaxTimestamp() != record.NoTimestamp)
}

// isUnchanged reports whether a batch is as it was appended. The cleaner only removes records and sets delete horizons.
func isUnchanged(b record.Batch) bool {
	return b.Count() == b.LastOffsetDelta()+1 && !b.HasDeleteHorizon()
}
