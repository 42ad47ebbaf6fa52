package replicas

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

const (
	// writebackBytes is how much journaled data a log collects before it is synced on its own. It limits the wait of
	// producers when the log rolls, because that syncs it too.
	writebackBytes = 4 << 20
	smallLogBytes  = 64 << 10
	// pacedLogs is how many logs share one commit of the file system's metadata at the smallest window. With more, the
	// first would have grown again by the time that the last is written, and would need a commit of their own.
	pacedLogs = 8
	// urgencyDoublings is how often the size of urgent writes doubles while the second half of the journal fills.
	urgencyDoublings = 5
)

// writeback keeps free files ready for a disk's journal. It syncs the logs that rely on the journal as late as it can, so
// that their writes are large, and as background I/O unless the journal is about to be full.
type writeback struct {
	disk *disk
	wake chan struct{}
	// turn holds a value during each step. The flusher takes steps itself if it runs out of room, and then sets urgent.
	turn   chan struct{}
	urgent atomic.Bool
}

func (w *writeback) init(d *disk) {
	w.disk, w.wake, w.turn = d, make(chan struct{}, 1), make(chan struct{}, 1)
}

func (w *writeback) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// run does the work that is due whenever it is signaled, until ctx ends.
func (w *writeback) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
			w.catchUp(ctx, w.disk.owner.opts.Now)
		}
	}
}

func (w *writeback) catchUp(ctx context.Context, now func() time.Time) {
	for progress := true; progress && ctx.Err() == nil; {
		w.turn <- struct{}{}
		progress = w.step(now(), 0)
		<-w.turn
	}
}

// makeRoom is [journal.claimFile] for when no file is free. It returns nil if none can be freed or added.
func (w *writeback) makeRoom(size int64) *journalFile {
	w.urgent.Store(true)
	defer w.urgent.Store(false)
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	for {
		if f := w.disk.journal.claimFile(size); f != nil || !w.step(w.disk.owner.opts.Now(), size) {
			return f
		}
	}
}

// step does one piece of work, and reports whether there was one. waitingBytes is the size of an entry that has no room.
func (w *writeback) step(now time.Time, waitingBytes int64) bool {
	j := &w.disk.journal
	oldest, aged := j.oldest(now)
	recyclable := oldest != nil && !oldest.isNeeded()
	if !j.isUsable() { // Checked after the logs, because a sync that follows a failed one may falsely succeed.
		return false
	}
	if recyclable {
		return w.succeeded(j.recycle(oldest))
	}
	if grew, err := j.grow(waitingBytes); w.succeeded(err) && grew {
		return true
	}
	if used, _, _ := j.usage(); oldest != nil && (aged || used > j.limit/2 || waitingBytes > 0) && w.syncSomeLogs(oldest) {
		return true
	}
	l := j.takeLargeLog()
	if l != nil && l.UnsyncedBytes() >= writebackBytes { // The flusher queues a log again while it is being synced.
		w.succeeded(w.syncPaced([]*commitlog.Log{l}))
	}
	return l != nil
}

// succeeded reports whether err is nil, and otherwise handles it. The work is tried again within a second.
func (w *writeback) succeeded(err error) bool {
	if err != nil && !isShortage(err) && w.disk.failure() == nil {
		w.disk.owner.opts.Log.Error("cannot maintain the journal", "dir", w.disk.dir.Path(), "err", err)
		w.disk.checkDiskError(err)
	}
	return err == nil
}

// syncSomeLogs syncs the next logs that rely on a file, and reports whether it did.
func (w *writeback) syncSomeLogs(f *journalFile) bool {
	logs := f.unsyncedLogs(w.batchSize())
	n, bytes := 0, int64(0)
	for ; n < len(logs) && bytes < writebackBytes; n++ { // No file is added or recycled meanwhile.
		bytes += logs[n].UnsyncedBytes()
	}
	// A fast disk takes the writes of many small logs in less time than the system calls to pace them would need.
	if !w.disk.hasLiveIO() || w.disk.journal.fast.Load() && len(f.endOffsets) >= syncFSLogs && bytes < int64(n)*smallLogBytes {
		return n > 0 && w.succeeded(w.syncAtOnce(f.unsyncedLogs(len(f.endOffsets))))
	}
	return n > 0 && w.succeeded(w.syncPaced(logs[:n]))
}

// urgentBytes returns how many bytes to write at a time without waiting for the scheduler, or 0. As the journal fills up, the
// writeback becomes what acknowledgements wait for.
func (w *writeback) urgentBytes() int64 {
	if w.urgent.Load() {
		return iosched.MaxWindow
	}
	j := &w.disk.journal
	used, _, _ := j.usage()
	if doublings := max(2*used-j.limit, 0) * urgencyDoublings / max(j.limit, 1); doublings > 0 {
		return max(iosched.Piece<<doublings, w.disk.device.Window())
	}
	return 0
}

// batchSize returns how many logs to sync together beside live I/O.
func (w *writeback) batchSize() int {
	return pacedLogs * int(max(w.urgentBytes(), w.disk.device.Window())/iosched.Piece)
}

func (w *writeback) pacer() *commitlog.Pacer {
	p := w.disk.device.NewPacer(iosched.Background)
	p.Urgent = w.urgentBytes
	return p
}

func (w *writeback) syncPaced(logs []*commitlog.Log) error {
	return syncLogs(logs, func(syncs []*commitlog.PendingSync) []error { return commitlog.FlushAll(syncs, w.pacer()) })
}

func (w *writeback) syncAtOnce(logs []*commitlog.Log) error {
	err := cmp.Or(w.writeOutLarge(logs), syncLogs(logs, w.disk.flushAtOnce))
	w.disk.checkDiskError(err)
	return err
}

// writeOutLarge precedes a sync of many logs at once. It writes the logs that have much unsynced data as the scheduler admits,
// so that the sync does not queue it all ahead of the metadata log and the next producer.
func (w *writeback) writeOutLarge(logs []*commitlog.Log) (failure error) {
	pacer := w.pacer()
	defer pacer.Pause()
	for _, l := range logs {
		if l.Err() == nil {
			if _, err := l.WriteOut(pacer); err != nil && !errors.Is(err, commitlog.ErrClosed) {
				failure = err
			}
		}
	}
	return failure
}

// syncLogs syncs the logs that are online, and returns one of the errors. A log whose sync fails goes offline.
func syncLogs(logs []*commitlog.Log, flush func([]*commitlog.PendingSync) []error) (failure error) {
	var online []*commitlog.Log
	var syncs []*commitlog.PendingSync
	for _, l := range logs {
		if s, err := l.BeginSync(); err == nil {
			online, syncs = append(online, l), append(syncs, &s)
		}
	}
	for i, err := range flush(syncs) {
		if err := online[i].FinishSync(*syncs[i], err); err != nil && !errors.Is(err, commitlog.ErrClosed) {
			failure = err
		}
	}
	return failure
}
