package replicas

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// largeAppend is the size from which a log's new bytes are synced in its own file. Writing them a second time would
	// take longer than the two writes of file system metadata that the journal saves.
	largeAppend = 256 << 10
	// maxFrame is the size at which a frame is written although the group has more entries. It limits memory.
	maxFrame = 4 << 20
	// fastWrite lies between the latencies of a local SSD and of a cloud volume.
	fastWrite = 400 * time.Microsecond
)

// journal is the write-ahead log of a disk. It makes the small appends of a group durable with one write, and
// [writeback] syncs their logs later. Each of its files goes round in a cycle:
//
//	free ──the flusher needs room──▶ current ──it is full or old──▶ used ──its logs are synced──▶ free
type journal struct {
	disk  *disk
	limit int64 // The most bytes that all files may have.
	mu    struct {
		lockorder.Mutex[lockorder.Journal]
		// used are the files with frames, the oldest first. current is the last of them, or nil.
		free, used []*journalFile
		current    *journalFile
		// writing is the file that the flusher is writing, which may have stopped being current since it began.
		writing *journalFile
		// large are logs with at least writebackBytes that only the journal has made durable.
		large map[*commitlog.Log]struct{}
	}
	// fast is set once a write has taken less than fastWrite. Only the best time describes the disk and not the load.
	fast atomic.Bool
	// These are written only at startup. incomplete means that not all entries could be restored, so the files are left
	// unchanged for the next startup. unrestored holds those entries.
	incomplete bool
	unrestored map[datadir.JournalKey][]commitlog.JournalEntry
	// damage is why any log may lack entries of the journal that startup found, or "".
	damage string
	// Owned by the flusher.
	frame   datadir.Frame
	inFrame []pendingSync
}

// journalFile belongs to the flusher while it is current or being written, and to the writeback while it is only used.
type journalFile struct {
	*datadir.JournalFile
	endOffsets map[*commitlog.Log]model.Offset // End offsets of the logs that rely on it.
	since      time.Time                       // When it became current or free. The journal's lock guards it.
}

func (j *journal) init(d *disk) {
	j.disk, j.limit, j.mu.large = d, d.dir.JournalLimit(), map[*commitlog.Log]struct{}{}
}

// sync completes the syncs of a group that belong in the journal, and appends the others to rest.
func (j *journal) sync(group, rest []pendingSync) []pendingSync {
	var f *journalFile
	usable := j.isUsable()
	for i := range group {
		x := &group[i]
		r := j.disk.replicaOf(x.partition)
		if !usable || r == nil || !j.suits(x.syncing.NewBytes) {
			rest = append(rest, *x)
			continue
		}
		if size := datadir.EntrySize(r.ID, x.syncing.NewBytes); f == nil || size > j.frame.Room() || j.frame.Size() >= maxFrame {
			rest = j.finishFrame(f, rest)
			f = j.beginFrame(size)
		}
		if usable = f != nil; usable && j.frame.Add(r.ID, r.id, &x.syncing.PendingSync) {
			j.inFrame = append(j.inFrame, *x)
		} else {
			rest = append(rest, *x)
		}
	}
	return j.finishFrame(f, rest)
}

func (j *journal) isUsable() bool { return !j.incomplete && j.disk.failure() == nil }

// suits reports whether a log's new bytes are few enough for the journal's files.
func (j *journal) suits(newBytes int64) bool { return newBytes < j.maxFileBytes()/4 }

// beginFrame starts a frame with room for an entry of the given size, and returns its file or nil. If the writeback has
// fallen behind, it waits for a file, which slows the producers to what the disk can take.
func (j *journal) beginFrame(size int64) *journalFile {
	f := j.claimFile(size)
	if f == nil {
		f = j.disk.writeback.makeRoom(size)
	}
	if f != nil {
		j.frame.Reset(f.JournalFile)
	}
	return f
}

// claimFile returns a file with room for an entry of the given size for the flusher to write, or nil.
func (j *journal) claimFile(size int64) *journalFile {
	now := j.disk.owner.opts.Now()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.current == nil || j.mu.current.Room() < size {
		j.mu.current = nil
		if i := slices.IndexFunc(j.mu.free, func(f *journalFile) bool { return f.Room() >= size }); i >= 0 {
			f := j.mu.free[i]
			j.mu.free, j.mu.used, j.mu.current, f.since = slices.Delete(j.mu.free, i, i+1), append(j.mu.used, f), f, now
			j.disk.writeback.signal()
		}
	}
	j.mu.writing = j.mu.current
	return j.mu.current
}

// finishFrame writes the frame that was begun in f, if any, and completes its syncs. If that fails, it appends them to rest.
func (j *journal) finishFrame(f *journalFile, rest []pendingSync) []pendingSync {
	if f == nil {
		return rest
	}
	var large []*commitlog.Log
	defer func() { j.releaseFile(large) }()
	if len(j.inFrame) == 0 {
		return rest
	}
	if err := j.timeWrite(func() error { return f.Write(&j.frame) }); err != nil {
		j.disk.checkDiskError(err) // On a full disk the logs may still sync, as their space is already allocated.
		return append(rest, j.inFrame...)
	}
	for _, x := range j.inFrame {
		l := x.syncing.Log
		f.endOffsets[l] = x.syncing.End()
		x.syncing.Journaled()
		x.partition.FinishSync(x.syncing, nil)
		if l.UnsyncedBytes() >= writebackBytes {
			large = append(large, l)
		}
	}
	return rest
}

// timeWrite learns from a durable write whether the disk is fast.
func (j *journal) timeWrite(write func() error) error {
	began := j.disk.owner.opts.Now()
	err := write()
	if took := j.disk.owner.opts.Now().Sub(began); err == nil && took > 0 && took < fastWrite {
		j.fast.Store(true)
	}
	return err
}

// releaseFile ends what claimFile began, and queues large logs for the writeback.
func (j *journal) releaseFile(large []*commitlog.Log) {
	clear(j.inFrame)
	j.inFrame = j.inFrame[:0]
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.writing = nil
	for _, l := range large {
		j.mu.large[l] = struct{}{}
		j.disk.writeback.signal()
	}
}

// close removes the journal at shutdown, unless a log relies on it. The logs must still be open.
func (j *journal) close() error {
	j.abandon()
	for _, f := range j.mu.used {
		if err := j.disk.writeback.syncAtOnce(f.unsyncedLogs(len(f.endOffsets))); err != nil {
			return err
		}
	}
	if !j.isUsable() || slices.ContainsFunc(j.mu.used, (*journalFile).isNeeded) {
		return nil
	}
	return j.disk.dir.RemoveJournal()
}

// abandon closes the files as they are.
func (j *journal) abandon() {
	for _, f := range slices.Concat(j.mu.free, j.mu.used) {
		f.Close()
	}
}
