package shareleader

import (
	"errors"
	"math"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/share/sharepartition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/model"
)

// Fetch is one attempt to acquire records from a share partition.
type Fetch struct {
	sharepartition.Request
	// MaxBytes limits the size of the batches. With MinOneBatch, the first batch may exceed it.
	MaxBytes    int
	MinOneBatch bool
	// Last is set if the fetch will not wait any longer.
	Last bool
}

// Fetched is what a fetch has acquired.
type Fetched struct {
	// Records holds the whole batches that have acquired offsets. It points into the fetch's Buffer.
	Records  []byte
	Acquired []sharepartition.Acquired
	// Alone is set for the last attempt of a record. The response must then have no other record.
	Alone bool
	// Loading is set if the fetch has found records that must first be read from the disk or from remote storage.
	Loading bool
}

// Fetch acquires records if there are some and it is the waiter's turn. Otherwise the waiter stays queued until
// [Partition.Leave], and is woken when it should call Fetch again. The records are added to buffer.
func (p *Partition) Fetch(w *Waiter, q Fetch, buffer *Buffer) (Fetched, error) {
	p.mu.Lock()
	if err := p.mu.err; err != nil {
		p.mu.Unlock()
		return Fetched{}, err
	}
	if !p.takeTurnLocked(w, q.Last) {
		p.unlockAndAct()
		return Fetched{}, nil
	}
	machine, settings := p.mu.machine, p.group.settings.Load()
	from, _ := machine.Next()
	if from == model.NoOffset {
		p.mu.Unlock()
		return Fetched{}, p.begin(settings)
	}
	want := readRange{from: from, until: machine.Until(q.Request), maxBytes: q.MaxBytes, minOneBatch: q.MinOneBatch, isolation: isolationOf(settings)}
	p.mu.Unlock()

	got, err := p.read(want, buffer)
	if errors.Is(err, errLoading) {
		buffer.keep(got, nil)
		p.yieldTurn()
		return Fetched{Loading: true}, nil
	}
	if err == nil && got.exhausted {
		p.watchLog(got.state, want.isolation)
	}

	now := p.manager.opts.Now()
	p.mu.Lock()
	p.mu.reading = false
	var acquired []sharepartition.Acquired
	if err = p.checkLocked(err); err == nil {
		machine.SkipTo(got.state.Start)
		acquired = machine.Acquire(nil, now, q.Request, from, got.batches)
		p.settleLocked(w, want, got, len(acquired) > 0)
	}
	alone := len(acquired) > 0 && machine.IsLastAttempt(acquired[0].Count)
	if len(acquired) > 0 {
		p.mu.locksEnd = earliest(p.mu.locksEnd, now.Add(settings.LockDuration))
	}
	if err != nil {
		p.dequeueLocked(w)
	}
	p.unlockAndAct()
	return Fetched{Records: buffer.keep(got, acquired), Acquired: acquired, Alone: alone}, err
}

// settleLocked decides what becomes of a waiter after its turn. One that stays first in the queue is called again at
// once if there is work, so it must not stay if another read would give the same result.
func (p *Partition) settleLocked(w *Waiter, want readRange, got readResult, acquired bool) {
	switch {
	case acquired, len(got.batches) == 0 && !got.exhausted && got.state.Start <= want.from: // The next batch does not fit.
		p.dequeueLocked(w)
	case len(got.batches) == 0 && got.exhausted: // Compaction may have removed all records up to the end.
		p.mu.readable = min(p.mu.readable, want.from)
	}
}

// checkLocked returns the error with which a fetch fails after it has used the log. It discards the partition if
// the leader epoch has ended.
func (p *Partition) checkLocked(err error) error {
	if partition.IsLeadershipLost(err) {
		p.failLocked(partition.ErrNotLeader)
	}
	if p.mu.err != nil {
		return p.mu.err
	}
	return err
}

// begin sets the start offset according to share.auto.offset.reset. The caller has the turn.
func (p *Partition) begin(settings *config.ShareDelivery) error {
	start, err := p.resetOffset(settings)
	if errors.Is(err, errLoading) {
		p.yieldTurn()
		return nil
	}
	p.mu.Lock()
	defer p.unlockAndAct()
	p.mu.reading = false
	if err = p.checkLocked(err); err != nil {
		p.failLocked(err)
		return err
	}
	p.mu.machine.Begin(start)
	return nil
}

func (p *Partition) resetOffset(settings *config.ShareDelivery) (model.Offset, error) {
	state, err := p.replica.State(p.epoch)
	switch {
	case err != nil || settings.Reset == config.ResetLatest:
		return state.HighWatermark, err
	case settings.Reset == config.ResetEarliest:
		return state.Start, nil
	}
	var found commitlog.TimePoint
	err = p.withRemote(func(w remote.Waker) (err error) {
		found, err = p.manager.opts.Tiering.OffsetForTime(p.replica, max(0, p.manager.clusterNow().Add(-settings.ResetAge).UnixMilli()), w)
		return err
	})
	if found.Offset == model.NoOffset { // All records are older.
		return state.HighWatermark, err
	}
	return min(found.Offset, state.HighWatermark), err
}

func isolationOf(settings *config.ShareDelivery) partition.Isolation {
	if settings.ReadCommitted {
		return partition.ReadCommitted
	}
	return partition.ReadUncommitted
}

// Backlog is the result of [Partition.Backlog].
type Backlog struct {
	Bytes int
	// IsEnough is set if there are more records than were measured or than the request can acquire. It is also set if the
	// partition cannot tell; a fetch then finds out why.
	IsEnough bool
	// Replica, State and Isolation are what the caller needs to wait for more bytes.
	Replica   *partition.Partition
	State     partition.State
	Isolation partition.Isolation
}

// Backlog measures the bytes that follow the next record to deliver, up to a limit. Until [Partition.Leave], the waiter is
// woken if earlier records become available again, as after a release or an expired lock.
func (p *Partition) Backlog(w *Waiter, q sharepartition.Request, limit int) Backlog {
	b := Backlog{IsEnough: true, Replica: p.replica, Isolation: isolationOf(p.group.settings.Load())}
	from, until := model.NoOffset, model.NoOffset
	p.mu.Lock()
	if p.mu.err == nil && p.mu.machine != nil && p.mu.machine.HasBegun() {
		from, _ = p.mu.machine.Next()
		until = p.mu.machine.Until(q)
		p.addMeasurerLocked(w, from)
	}
	p.mu.Unlock()
	if from == model.NoOffset {
		return b
	}
	r, err := p.readLog(partition.ReadRequest{From: from, MaxBytes: min(limit, math.MaxInt32), MinOneBatch: true, Isolation: b.Isolation})
	b.State, b.Bytes = r.State, r.View.Size()
	end := r.State.Readable(b.Isolation)
	b.IsEnough = err != nil || b.Bytes > 0 && (r.View.End() < end || from < until && until <= end)
	r.View.Close()
	return b
}
