package partition

import (
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// A truncation rebuilds the producer state from the last snapshot, which may be a whole segment away. Metadata changes, probes
// and the flusher of the disk need the partition's lock, so that replay runs before the truncation and without the lock.

// replayedState is the producer state at offset end. The zero value means that nothing was replayed.
type replayedState struct {
	state *producerstate.State
	end   model.Offset
}

// truncationNeedsReplayLocked reports whether a truncation can change the producer state. An empty state stays empty, except
// in a mirror topic: the truncation may remove the control record with which SealMirror cleared the state.
func (p *Partition) truncationNeedsReplayLocked() bool {
	return p.mu.producers.Len() > 0 || p.mu.integrity.Repairing || p.Config().Mirror.Mode != config.NeverMirrored
}

// replayBeforeTruncation replays the log up to where TruncateDiverged is going to end it. After an error it returns what it
// has, and the truncation meets that error again.
func (p *Partition) replayBeforeTruncation(at Position, leader EpochEnd) replayedState {
	log := p.Log()
	to, isEmpty, ok := p.planReplay(at, leader)
	if !ok {
		return replayedState{}
	}
	if isEmpty && !mayHaveControlBatch(log, to) {
		return replayedState{producerstate.New(producerstate.Options{}), to}
	}
	state, end, err := producersAtSnapshot(log, to)
	if err != nil {
		return replayedState{}
	}
	log.ScanBelow(end, to, func(b record.Batch) error {
		state.Apply(b)
		end = b.End()
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.checkFollowerLocked(at.Epoch) // An election or a shutdown ends the replay.
	})
	return replayedState{state, end}
}

// planReplay returns where the log is going to end, and whether it has no producers now. A replica that awaits a repair replays
// under the lock, because that also corrects its transaction index.
func (p *Partition) planReplay(at Position, leader EpochEnd) (to model.Offset, isEmpty, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checkFollowerLocked(at.Epoch) != nil || !p.truncationNeedsReplayLocked() || p.mu.integrity.Repairing {
		return 0, false, false
	}
	if same, _ := endsAt(p.Log(), at); !same {
		return 0, false, false
	}
	to, err := p.divergenceLocked(leader)
	return to, p.mu.producers.Len() == 0, err == nil && to > p.Log().Start()
}

func mayHaveControlBatch(log *commitlog.Log, from model.Offset) (found bool) {
	err := log.Scan(from, func(b record.Batch) error {
		found = found || b.IsControl()
		return nil
	})
	return found || err != nil
}

// replayAfterTruncationLocked completes the producer state of the shortened log.
func (p *Partition) replayAfterTruncationLocked(r replayedState) (err error) {
	if !p.truncationNeedsReplayLocked() {
		return nil
	}
	if log := p.Log(); r.state == nil || r.end < log.Start() || r.end > log.End() {
		if r.state, r.end, err = producersAtSnapshot(log, log.End()); err != nil {
			return err
		}
	}
	return p.replayLocked(r.state, r.end)
}
