package shardhost

import (
	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

func (h *Host) newShareRuntime() *coordinator.Runtime {
	settings := h.opts.Config.ShareCoordinator()
	h.pruneWanted, h.mu.prune = wake.NewSignal(), map[int32]model.Offset{}
	return coordinator.NewRuntime(coordinator.Options{
		Name: "share", Now: h.opts.Now, Clock: h.opts.Clock, Log: h.opts.Log, MaxBatch: maxBatchBytes, Memory: h.Memory,
		Codec: record.Codec(settings.Codec), CommitTimeout: settings.WriteTimeout, Send: h.queuePrune,
		New: func(_ int32, memory *coordinator.Share) coordinator.Machine {
			return share.New(share.Options{Settings: settings, Image: h.opts.Image(), MaxBatch: maxBatchBytes, Memory: memory})
		},
	})
}

// queuePrune hands a share shard's request to prune its log to the host's goroutine, because pruning syncs a file.
func (h *Host) queuePrune(shard int32, _ model.Epoch, event any) {
	h.mu.Lock()
	h.mu.prune[shard] = event.(share.Prune).Below
	h.mu.Unlock()
	h.pruneWanted.Wake()
}

// pruneShareState advances the log start offsets of the share state topic. The snapshots that replace the deleted
// records are committed, so the offsets stay valid in later leader epochs.
func (h *Host) pruneShareState() {
	h.mu.Lock()
	wanted := h.mu.prune
	h.mu.prune = map[int32]model.Offset{}
	h.mu.Unlock()
	var moved []model.Partition
	for shard, below := range wanted {
		p := model.Partition{Topic: metadata.ShareStateTopic, Index: shard}
		replica, err := h.opts.Replicas.Partition(p)
		if err == nil {
			_, err = replica.DeleteRecords(below)
		}
		if err == nil {
			moved = append(moved, p)
		} else if leader, _ := h.leaderOf(p); leader == h.opts.Self {
			h.opts.Log.Warn("cannot prune the share state topic", "partition", shard, "err", err)
		}
	}
	// If an offset is not stored, a restart only replays more records.
	_ = h.opts.Replicas.PersistLogStarts(moved)
}
