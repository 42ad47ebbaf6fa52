package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// MinWindow is the smallest window of a Pacer, which allows one write at a time. A cloud volume transfers that many bytes
// in about the time that any write takes, so smaller writes are charged as much.
const MinWindow = 128 << 10

// Pacer hands background writes to the disk a few at a time, because a write that producers wait for queues behind
// everything that the disk has already been given.
type Pacer struct {
	// Window returns how many bytes may be queued, at least MinWindow.
	Window func() int64
	queued int64
}

// charge accounts for a write, and reports whether the caller must wait for it to complete.
func (p *Pacer) charge(bytes int64) (wait bool) {
	if p.queued += max(bytes, MinWindow); p.queued < p.Window() {
		return false
	}
	p.queued = 0
	return true
}

// maxParallelSyncs is how many logs FlushAll syncs at a time. Concurrent syncs share the flush of the disk's cache, and
// another commit if their logs have grown meanwhile. Each takes a thread.
const maxParallelSyncs = 16

// FlushAll is [PendingSync.Flush] for several logs, and returns an error or nil for each. It writes the data of all logs
// before it syncs the first, so that they share one commit of the file system's metadata. Unlike a sync of the whole file
// system, it writes nothing of other logs.
func FlushAll(syncs []*PendingSync, p *Pacer) []error {
	errs := make([]error, len(syncs))
	for i, s := range syncs {
		s.each(func(t *syncTarget) {
			if errs[i] == nil {
				errs[i] = awaitDescriptor(func() error { return s.writeOut(t, p) })
			}
		})
	}
	var workers sync.WaitGroup
	for first := range min(len(syncs), maxParallelSyncs) {
		workers.Go(func() {
			for i := first; i < len(syncs); i += maxParallelSyncs {
				if errs[i] == nil { // The kernel reports a write error once, so one from writeOut fails the sync.
					errs[i] = syncs[i].Flush()
				}
			}
		})
	}
	workers.Wait()
	return errs
}

// writeOut hands a segment's unsynced data to the disk.
func (s *PendingSync) writeOut(t *syncTarget, p *Pacer) error {
	h, err := s.open(t.segment)
	if h == nil || err != nil {
		return err
	}
	defer h.release()
	s.log.mu.Lock()
	from := t.segment.synced
	s.log.mu.Unlock()
	for from < t.size {
		n := min(t.size-from, p.Window())
		if err := s.log.syncGuard.Do(func() error { return h.WriteOut(from, n, p.charge(n)) }); err != nil {
			return err
		}
		from += n
	}
	return nil
}

// FinishAllPaced is FinishAll for a disk on which producers are waiting. Like FlushAll, it takes each step for all logs
// before the next.
func FinishAllPaced(pendingPoints []*PendingRecoveryPoint, p *Pacer) (points []RecoveryPoint, errs []error) {
	points, errs = make([]RecoveryPoint, len(pendingPoints)), make([]error, len(pendingPoints))
	syncs := make([]*PendingSync, len(pendingPoints))
	writeOut := func(f vfs.File) error { return f.WriteOut(0, 0, p.charge(0)) }
	for i, m := range pendingPoints {
		syncs[i], errs[i] = &m.sync, cmp.Or(m.stage(), m.eachMetadataFile(writeOut))
	}
	syncErrs := FlushAll(syncs, p)
	for i, m := range pendingPoints {
		errs[i] = cmp.Or(syncErrs[i], errs[i], m.eachMetadataFile(vfs.File.Sync))
	}
	for i, m := range pendingPoints {
		if errs[i] == nil && m.staged.hasFiles() {
			errs[i] = m.renameStaged()
		}
	}
	for i, m := range pendingPoints {
		if errs[i] == nil && m.staged.hasFiles() {
			errs[i] = m.log.wrap("recovery point", m.log.fs.SyncDir(m.log.dir))
		}
		points[i], errs[i] = m.finishSynced(syncErrs[i], errs[i])
	}
	return points, errs
}

// eachMetadataFile calls do for the changed indexes and the staged files, unless they were removed meanwhile.
func (m *PendingRecoveryPoint) eachMetadataFile(do func(vfs.File) error) (err error) {
	l := m.log
	visit := func(path string) error {
		f, err := l.fs.OpenWrite(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		return errors.Join(do(f), f.Close())
	}
	for _, path := range m.indexes {
		if err := awaitDescriptor(func() error { return visit(path) }); err != nil {
			return l.wrap("recovery point", l.fail(fmt.Errorf("index: %w", err)))
		}
	}
	if m.staged.epochs != nil {
		err = visit(l.epochFile() + ".tmp")
	}
	if err == nil && m.staged.snapshot {
		err = visit(m.snapshotFile() + ".tmp")
	}
	return l.wrap("recovery point", err)
}

// UnsyncedBytes returns how many bytes a sync would have to write.
func (l *Log) UnsyncedBytes() (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range slices.Backward(l.mu.segments) {
		if s.size > 0 && s.synced == s.size {
			break // Segments are synced in order.
		}
		bytes += s.size - s.synced
	}
	return bytes
}
