package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// EpochStart is the start offset of a leader epoch (KIP-101).
type EpochStart struct {
	Epoch model.Epoch
	Start model.Offset
}

// maxEpochFile limits the size of a leader epoch checkpoint. It allows far more epochs than leader changes can
// produce.
const maxEpochFile = 64 << 20

// epochs is the leader epoch cache, loaded on first use. Epochs and start offsets both increase strictly. The lock
// is also held while the file is read or written. It is taken after append and before mu.
type epochs struct {
	// checked is the recovery point at Open. When the file is loaded, its epochs must match checked.EpochSum.
	checked RecoveryPoint
	// required is set if a missing file counts as damage even without a checksum in the recovery point. That is the case
	// if Open has trusted records without reading their epochs.
	required bool
	// lastSum is guarded by the log's append.
	lastSum cachedEpochSum
	mu      struct {
		lockorder.Mutex[lockorder.Epochs]
		loaded bool
		list   []EpochStart
		// unflushed is set if list has entries that the file lacks. The next recovery point writes them; recovery finds
		// later epochs in the batches.
		unflushed bool
		// stale is set if the file has epochs of records lost in a crash. The file is rewritten before a new epoch
		// reuses their offsets.
		stale bool
		// stored counts how often the file was written.
		stored int
		// readable is the last result of Epochs, which every fetch of a follower and every verified read needs. It was
		// derived from readableOf and remote.
		readable   []EpochStart
		readableOf epochRange
		remote     *Remote
	}
}

// epochRange identifies a result of epochsBetween, because the entries of a list never change.
type epochRange struct {
	first *EpochStart
	n     int
	start model.Offset
}

func epochRangeOf(list []EpochStart, start, end model.Offset) epochRange {
	r := epochRange{n: sort.Search(len(list), func(i int) bool { return list[i].Start > end }), start: start}
	if r.n > 0 {
		r.first = &list[0]
	}
	return r
}

func (l *Log) epochFile() string { return filepath.Join(l.dir, EpochFile) }

// ParseEpochs reads a leader-epoch-checkpoint: "0", the count, then "epoch
// start" lines.
func ParseEpochs(b []byte) ([]EpochStart, error) {
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	if len(lines) < 2 || lines[0] != "0" {
		return nil, errors.New("commitlog: epoch file: unknown version")
	}
	n, err := strconv.Atoi(lines[1])
	if err != nil || n != len(lines)-2 {
		return nil, fmt.Errorf("commitlog: epoch file: %q entries in %d lines", lines[1], len(lines)-2)
	}
	list := make([]EpochStart, 0, n)
	for _, line := range lines[2:] {
		e, s, _ := strings.Cut(line, " ")
		epoch, err1 := strconv.ParseInt(e, 10, 32)
		start, err2 := strconv.ParseInt(s, 10, 64)
		if err := errors.Join(err1, err2); err != nil || epoch < 0 || start < 0 {
			return nil, fmt.Errorf("commitlog: epoch file: line %q", line)
		}
		list = append(list, EpochStart{model.Epoch(epoch), model.Offset(start)})
	}
	return list, nil
}

// FormatEpochs is the reverse of ParseEpochs.
func FormatEpochs(list []EpochStart) []byte {
	b := fmt.Appendf(nil, "0\n%d\n", len(list))
	for _, e := range list {
		b = append(strconv.AppendInt(b, int64(e.Epoch), 10), ' ')
		b = append(strconv.AppendInt(b, int64(e.Start), 10), '\n')
	}
	return b
}

// loadEpochsLocked reads the checkpoint on first use, or rebuilds it if it is damaged. It drops entries that are not monotonic, and entries past the
// log end offset, whose records were lost in a crash. The caller holds epochs.mu.
func (l *Log) loadEpochsLocked() error {
	if l.epochs.mu.loaded {
		return nil
	}
	b, err := vfs.ReadFile(l.fs, l.epochFile(), maxEpochFile)
	var list []EpochStart
	var damage error
	if err == nil {
		list, damage = ParseEpochs(b)
	} else if vfs.IsUnreadable(err) {
		damage = err
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	} else if l.epochs.required {
		damage = errors.New("it is missing")
	}
	if p := l.epochs.checked; damage == nil && p.EpochSum != 0 && p.EpochSum != epochSum(list, p.Start, p.Offset) {
		damage = errors.New("it differs from the recovery point's checksum")
	}
	if damage != nil {
		if list, err = l.rebuildEpochs(); err != nil {
			return err
		}
		l.epochs.mu.unflushed = true
		l.rebuilt.Store(true)
		l.event(Event{Kind: EventFileRebuilt, File: EpochFile, Err: damage})
	}
	l.epochs.mu.list = nil
	for _, e := range list {
		l.epochs.mu.list = assignEpoch(l.epochs.mu.list, e)
	}
	read := l.epochs.mu.list
	l.epochs.mu.stale = len(read) > 0 && read[len(read)-1].Start > l.End()
	l.epochs.mu.list = epochsBetween(read, l.firstBase(), l.End())
	l.epochs.mu.loaded = true
	return nil
}

func (l *Log) firstBase() model.Offset { return l.segmentsFrom(0)[0].base }

// localEpochs returns the epochs of the local segments, including any that are not yet in the checkpoint file. The
// caller must not change the result.
func (l *Log) localEpochs() ([]EpochStart, error) {
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	err := l.loadEpochsLocked()
	return l.epochs.mu.list, err
}

// Epochs returns the epochs of the readable records. Epochs before the log start offset stay in the cache as
// long as their segments exist, because a crash may lower the log start offset. The caller must not change the result.
func (l *Log) Epochs() ([]EpochStart, error) {
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if err := l.loadEpochsLocked(); err != nil {
		return nil, l.wrap("epochs", err)
	}
	l.mu.Lock()
	start, end, remote := l.mu.start, l.mu.end, l.mu.remote
	l.mu.Unlock()
	e := &l.epochs.mu
	if of := epochRangeOf(e.list, start, end); e.readable == nil || of != e.readableOf || remote != e.remote {
		e.readable, e.readableOf, e.remote = slices.Clip(l.withRemoteEpochs(epochsBetween(e.list, start, end), start)), of, remote
	}
	return e.readable, nil
}

// assignEpoch adds an epoch to list. It first drops the entries with the same or a later epoch or start offset,
// because those epochs never had a record.
func assignEpoch(list []EpochStart, e EpochStart) []EpochStart {
	keep := sort.Search(len(list), func(i int) bool { return list[i].Epoch >= e.Epoch || list[i].Start >= e.Start })
	if keep < len(list) {
		list = list[:keep:keep]
	}
	return append(list, e)
}

// epochsBetween returns the epochs of the records in [start, end]. The epoch that contains start is clamped to
// begin there.
func epochsBetween(list []EpochStart, start, end model.Offset) []EpochStart {
	out := make([]EpochStart, 0, len(list))
	for i, e := range list {
		endsBeforeStart := i+1 < len(list) && list[i+1].Start <= start
		if e.Start > end || endsBeforeStart {
			continue
		}
		e.Start = max(e.Start, start)
		out = append(out, e)
	}
	return out
}

// LastEpoch returns the latest leader epoch, or model.NoEpoch.
func (l *Log) LastEpoch() (model.Epoch, error) {
	list, err := l.localEpochs()
	return lastEpoch(list), l.wrap("epochs", err)
}

func lastEpoch(list []EpochStart) model.Epoch {
	if len(list) == 0 {
		return model.NoEpoch
	}
	return list[len(list)-1].Epoch
}

// EpochEnd implements OffsetForLeaderEpoch (KIP-101, KIP-279). It returns the largest epoch not above e and its end
// offset, or (NoEpoch, NoOffset) if no epoch is known or e is above the latest.
func (l *Log) EpochEnd(e model.Epoch) (model.Epoch, model.Offset, error) {
	list, err := l.Epochs()
	if err != nil {
		return model.NoEpoch, model.NoOffset, err
	}
	if len(list) == 0 || e == model.NoEpoch || e > lastEpoch(list) {
		return model.NoEpoch, model.NoOffset, nil
	}
	if e == lastEpoch(list) {
		return e, l.End(), nil
	}
	next := sort.Search(len(list), func(i int) bool { return list[i].Epoch > e })
	if next == 0 {
		// As in Kafka, an epoch older than all known ones ends where the first known one starts.
		return e, list[0].Start, nil
	}
	return list[next-1].Epoch, list[next].Start, nil
}

// EpochAt returns the leader epoch of the record at an offset, or model.NoEpoch if it is unknown. At the log end
// offset it returns the latest epoch.
func (l *Log) EpochAt(o model.Offset) (model.Epoch, error) {
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if err := l.loadEpochsLocked(); err != nil {
		return model.NoEpoch, l.wrap("epochs", err)
	}
	if o < l.Start() {
		return l.remoteEpochAt(o), nil
	}
	return epochHistory(l.epochs.mu.list).at(o), nil
}

// assignEpochs adds the given epochs to the cache. It ignores any that is not above the latest epoch.
func (l *Log) assignEpochs(add ...EpochStart) error {
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if err := l.loadEpochsLocked(); err != nil {
		return err
	}
	list := l.epochs.mu.list
	for _, e := range add {
		if e.Epoch > lastEpoch(list) {
			list = assignEpoch(list, e)
		}
	}
	switch {
	case lastEpoch(list) == lastEpoch(l.epochs.mu.list):
		return nil
	case l.epochs.mu.stale:
		return l.storeEpochsLocked(list)
	}
	l.epochs.mu.list, l.epochs.mu.unflushed = list, true
	return nil
}

// flushEpochs brings the file up to date.
func (l *Log) flushEpochs() error {
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	return l.flushEpochsLocked()
}

func (l *Log) flushEpochsLocked() error {
	if !l.epochs.mu.unflushed {
		return nil
	}
	return l.storeEpochsLocked(l.epochs.mu.list)
}

// storeEpochsLocked writes a list durably and then installs it in the cache.
func (l *Log) storeEpochsLocked(list []EpochStart) error {
	l.epochs.mu.stored++
	if err := vfs.WriteFile(l.fs, l.epochFile(), FormatEpochs(list)); err != nil {
		return err
	}
	l.epochs.mu.list, l.epochs.mu.unflushed, l.epochs.mu.stale = list, false, false
	return nil
}

// assignBatchEpochs assigns the new leader epochs found in appended batches.
func (l *Log) assignBatchEpochs(b []byte, in appendInfo) error {
	last, err := l.lastEpochBefore(record.Batch(b).LeaderEpoch())
	if err != nil || in.epoch <= last {
		return err
	}
	var add []EpochStart
	if err := eachBatch(b, func(batch record.Batch) error {
		add = append(add, EpochStart{batch.LeaderEpoch(), batch.BaseOffset()})
		return nil
	}); err != nil {
		return err
	}
	return l.assignEpochs(add...)
}

// lastEpochBefore returns the log's latest epoch, and is called before a batch of epoch next is appended. If the
// latest epoch is newer than next and a truncation removed all its records, that epoch is dropped first, because the
// leader's log has a different epoch at that offset.
func (l *Log) lastEpochBefore(next model.Epoch) (model.Epoch, error) {
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if err := l.loadEpochsLocked(); err != nil {
		return model.NoEpoch, l.wrap("epochs", err)
	}
	list := l.epochs.mu.list
	n := len(list)
	latestIsNewer := next != model.NoEpoch && n > 0 && list[n-1].Epoch > next
	if latestIsNewer && list[n-1].Start >= l.End() {
		if err := l.storeEpochsLocked(list[: n-1 : n-1]); err != nil {
			return model.NoEpoch, err
		}
	}
	return lastEpoch(l.epochs.mu.list), nil
}

// dropDeletedEpochs drops the epochs of deleted records from the cache. The file is not rewritten until the next epoch,
// because loading skips such entries anyway. Retention therefore neither waits for the write nor needs disk space.
func (l *Log) dropDeletedEpochs() error {
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if err := l.loadEpochsLocked(); err != nil {
		return err
	}
	l.epochs.mu.list = epochsBetween(l.epochs.mu.list, l.firstBase(), l.End())
	return nil
}

// trimEpochs keeps only the epochs of [start, end], and rewrites the file if that changes anything.
func (l *Log) trimEpochs(start, end model.Offset) error {
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	if err := l.loadEpochsLocked(); err != nil {
		return err
	}
	list := epochsBetween(l.epochs.mu.list, start, end)
	if slices.Equal(list, l.epochs.mu.list) {
		return nil
	}
	return l.storeEpochsLocked(list)
}
