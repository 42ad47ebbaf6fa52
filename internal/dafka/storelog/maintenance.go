package storelog

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// tickInterval is how often maintenance checks disk usage and runs due work.
	tickInterval = time.Second
	// checkpointInterval is the interval between recovery point checkpoints, which limits how much recovery must read.
	// All recovery points share one file, so the interval grows by checkpointInterval for every partitionsPerInterval
	// partitions.
	checkpointInterval    = 5 * time.Second
	partitionsPerInterval = 20_000
	// maxOpen is the approximate limit on partitions with open files.
	maxOpen = 2048
	// errorLogInterval is the minimum interval between repeated error logs.
	errorLogInterval = time.Minute
)

// maintenance is the state of Maintain.
type maintenance struct {
	// Used only by Maintain's goroutine.
	recoveryPoints                datadir.RecoveryPoints
	nextCheckpoint, errorLoggedAt time.Time

	opened atomic.Int64 // Partitions that were used since the last sweep.
	wake   wake.Signal
	mu     struct {
		lockorder.Mutex[lockorder.StoreMaintenance]
		// dirty holds partitions that may have changed since the last checkpoint; open holds those that may have open files.
		dirty, open map[*Partition]struct{}
		retired     []*piece // Logs to remove.
	}
}

func (k *maintenance) init() {
	k.wake = wake.NewSignal()
	k.mu.dirty, k.mu.open = map[*Partition]struct{}{}, map[*Partition]struct{}{}
}

// touch notes that a partition is used.
func (l *Logs) touch(p *Partition) {
	if !p.used.Load() && p.used.CompareAndSwap(false, true) && l.maintenance.opened.Add(1) > maxOpen {
		l.maintenance.wake.Wake()
	}
}

// closeIdleIfNeeded closes files if too many may be open.
func (l *Logs) closeIdleIfNeeded() {
	if l.maintenance.opened.Load() > maxOpen {
		l.sweep()
		l.sweep() // The first sweep only identifies the idle partitions.
	}
}

// Maintain checkpoints recovery points, enforces retention, scrubs and closes idle files until ctx ends.
func (l *Logs) Maintain(ctx context.Context) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	l.Tick()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			l.Tick()
		case <-l.maintenance.wake:
			l.closeIdleIfNeeded()
		}
	}
}

// Tick is one step of Maintain, for tests.
func (l *Logs) Tick() {
	now := l.opts.Now()
	l.retain(now)
	l.enforceDiskLimit()
	l.removeRetired()
	l.dir.RestoreReserve()
	if l.noSpace.Load() && !l.dir.RejectsAppends() {
		l.noSpace.Store(false)
	}
	l.continueScrub(now)
	if now.Before(l.maintenance.nextCheckpoint) {
		return
	}
	l.maintenance.nextCheckpoint = now.Add(checkpointInterval * time.Duration(1+len(l.maintenance.recoveryPoints)/partitionsPerInterval))
	l.sweep()
	if err := l.checkpoint(); err != nil && now.Sub(l.maintenance.errorLoggedAt) >= errorLogInterval {
		l.maintenance.errorLoggedAt = now
		l.opts.Log.Error("cannot checkpoint recovery points, the next start may take longer", "dir", l.dir.Path(), "err", err)
	}
	if err := l.discardRepairedDamage(now); err != nil && now.Sub(l.maintenance.errorLoggedAt) >= errorLogInterval {
		l.maintenance.errorLoggedAt = now
		l.opts.Log.Warn("cannot remove the damaged bytes of repaired records", "dir", l.dir.Path(), "err", err)
	}
}

// sweep closes the files of partitions unused since the previous sweep.
func (l *Logs) sweep() {
	k := &l.maintenance
	k.mu.Lock()
	defer k.mu.Unlock()
	k.opened.Store(0)
	wasOpen := k.mu.open
	k.mu.open = map[*Partition]struct{}{}
	for _, p := range l.Partitions() {
		if p.used.Load() && p.used.Swap(false) {
			k.mu.open[p], k.mu.dirty[p] = struct{}{}, struct{}{}
		} else if _, open := wasOpen[p]; !open {
			continue
		}
		for _, x := range p.pieces() {
			x.Idle()
		}
	}
}

// dropOrphanedRecoveryPoints durably removes the recovery points of logs whose directories are lost. After a crash,
// recovery would apply them to the new logs with the same names.
func (l *Logs) dropOrphanedRecoveryPoints() error {
	exists := map[model.Partition]bool{manifestName: true}
	for _, x := range l.allPieces() {
		exists[x.name] = true
	}
	points := l.maintenance.recoveryPoints
	before := len(points)
	maps.DeleteFunc(points, func(name model.Partition, _ commitlog.RecoveryPoint) bool { return !exists[name] })
	if len(points) == before {
		return nil
	}
	return l.dir.WriteRecoveryPoints(points, false)
}

// checkpoint checkpoints each log's recovery point, so that the next start need not read below it.
func (l *Logs) checkpoint() error {
	k := &l.maintenance
	k.mu.Lock()
	dirty := k.mu.dirty
	k.mu.dirty = map[*Partition]struct{}{}
	k.mu.Unlock()
	errs := []error{l.dir.SyncAhead(len(dirty))}
	fresh := maps.Clone(k.recoveryPoints)
	changed := false
	take := func(name model.Partition, log *commitlog.Log) {
		if have, ok := fresh[name]; log.Err() != nil || ok && log.IsCoveredBy(have) && have.Segment == log.ActiveBase() {
			return
		}
		errs = append(errs, l.dir.WithReserve(func() error {
			m, err := log.Checkpoint(nil)
			if err == nil {
				fresh[name], changed = m, true
			}
			return err
		}))
	}
	for _, p := range slices.SortedFunc(maps.Keys(dirty), byNumber) {
		for _, x := range p.pieces() {
			take(x.name, x.Log)
			if len(dirty) > maxOpen { // It may have opened a file.
				x.Idle()
				x.Idle()
			}
		}
	}
	take(manifestName, l.manifest)
	if changed {
		if err := l.dir.WriteRecoveryPoints(fresh, false); err != nil {
			k.mu.Lock()
			maps.Copy(k.mu.dirty, dirty)
			k.mu.Unlock()
			return errors.Join(append(errs, err)...)
		}
		k.recoveryPoints = fresh
	}
	return errors.Join(errs...)
}
