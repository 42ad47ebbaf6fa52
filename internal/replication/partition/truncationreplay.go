package partition

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// replayStepBytes is how much a truncation replays at once. The other partitions of its fetcher wait meanwhile, on a cold cloud
// volume for about 30 ms.
const replayStepBytes = 4 << 20

// truncationNeedsReplayLocked reports whether a truncation can change the producer state. An empty state stays empty, except
// in a mirror topic: the truncation may remove the control record with which SealMirror cleared the state.
func (p *Partition) truncationNeedsReplayLocked() bool {
	return p.mu.producers.Len() > 0 || p.mu.integrity.Repairing || p.Config().Mirror.Mode != config.NeverMirrored
}

// replayBeforeTruncation replays a step of the log, at most up to where TruncateDiverged is going to end it. After an error it
// returns what it has, which may be nil, and the truncation meets that error again.
func (p *Partition) replayBeforeTruncation(at Position, leader EpochEnd) (_ *replay, isPaused bool) {
	plan, ok := p.planReplay(at, leader)
	if !ok {
		return nil, false
	}
	r, err := plan.begin()
	if err != nil {
		return nil, false
	}
	err = p.advanceReplay(context.Background(), r, plan.to, replayStepBytes)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checkFollowerLocked(at.Epoch) != nil || p.isCurrentLocked(r) && !errors.Is(err, errReplayPaused) {
		return r, false
	}
	p.mu.paused = r
	return nil, true
}

// replayPlan is what a truncation to an offset has to replay.
type replayPlan struct {
	logVersion
	to model.Offset
	// hasNoProducers describes the log before the truncation.
	hasNoProducers bool
	paused         *replay
}

func (p replayPlan) begin() (*replay, error) {
	switch {
	case p.paused != nil && p.paused.end <= p.to:
		return p.paused, nil
	case p.hasNoProducers && !mayHaveControlBatch(p.log, p.to):
		return &replay{logVersion: p.logVersion, state: producerstate.New(producerstate.Options{}), end: p.to}, nil
	}
	return replayFromSnapshot(p.logVersion, p.to)
}

// planReplay takes over the paused replay, so that only one caller continues it.
func (p *Partition) planReplay(at Position, leader EpochEnd) (plan replayPlan, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checkFollowerLocked(at.Epoch) != nil || !p.truncationNeedsReplayLocked() {
		return plan, false
	}
	if same, _ := endsAt(p.Log(), at); !same {
		return plan, false
	}
	to, err := p.divergenceLocked(leader)
	plan = replayPlan{logVersion: p.logVersionLocked(), to: to, hasNoProducers: p.mu.producers.Len() == 0 && !p.mu.integrity.Repairing}
	if p.isCurrentLocked(p.mu.paused) {
		plan.paused = p.mu.paused
	}
	p.mu.paused = nil
	return plan, err == nil && to > p.Log().Start()
}

func mayHaveControlBatch(log *commitlog.Log, from model.Offset) (found bool) {
	err := log.Scan(from, func(b record.Batch) error {
		found = found || b.IsControl()
		return nil
	})
	return found || err != nil
}

// replayAfterTruncationLocked completes the producer state of the shortened log. r may be nil.
func (p *Partition) replayAfterTruncationLocked(r *replay) (err error) {
	isUsable := p.isCurrentLocked(r) && r.end <= r.log.End()
	p.mu.truncations, p.mu.paused = p.mu.truncations+1, nil
	if !p.truncationNeedsReplayLocked() {
		return nil
	}
	if !isUsable {
		if r, err = replayFromSnapshot(p.logVersionLocked(), p.Log().End()); err != nil {
			return err
		}
	}
	return p.finishReplayLocked(r)
}
