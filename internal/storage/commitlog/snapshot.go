package commitlog

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// maxSnapshot bounds what is read of a snapshot: 66 bytes for each entry of each
// producer.
const maxSnapshot = 1 << 30

// WriteSnapshot writes the producer state at an offset. It is not durable until
// the next mark; its own checksum tells whether it survived.
func (l *Log) WriteSnapshot(at model.Offset, b []byte) error {
	f, err := l.fs.Create(l.path(at, snapshotSuffix))
	if err != nil {
		return l.wrap("snapshot", err)
	}
	_, err = f.WriteAt(b, 0)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return l.wrap("snapshot", err)
}

// LatestSnapshot returns the newest snapshot at or below an offset. It may be
// damaged: the caller, who knows the format, then asks below it.
func (l *Log) LatestSnapshot(notAfter model.Offset) (at model.Offset, b []byte, ok bool, err error) {
	// Where a mark is, which is what starts ask for, there is one: no need to search.
	if b, err := l.readSnapshot(notAfter); !errors.Is(err, fs.ErrNotExist) {
		return notAfter, b, err == nil, l.wrap("snapshot", err)
	}
	list, err := l.snapshots()
	if err != nil {
		return 0, nil, false, l.wrap("snapshot", err)
	}
	for _, at := range slices.Backward(list) {
		if at > notAfter {
			continue
		}
		b, err := l.readSnapshot(at)
		return at, b, err == nil, l.wrap("snapshot", err)
	}
	return 0, nil, false, nil
}

func (l *Log) readSnapshot(at model.Offset) ([]byte, error) {
	return vfs.ReadFile(l.fs, l.path(at, snapshotSuffix), maxSnapshot)
}

// ReplayFrom says from which offset on batches are to be replayed for the
// producer state at the end of the log, which also brings back the aborted
// transactions above what Open could trust. What lies before that offset is in
// the snapshot that load took; state is empty there if it took none.
//
// A snapshot that is missing or damaged costs a longer replay. One from below the
// start is of no use: what its producers did up to the start is not known, and a
// transaction that ended there would be open for ever.
func (l *Log) ReplayFrom(load func(snapshot []byte) error) (model.Offset, error) {
	from, below := l.Start(), l.RecoveredFrom()
	at, empty := l.EmptyUntil()
	if empty {
		from = at
	}
	if empty && at >= below || below == 0 {
		return from, nil // No producer had written anything.
	}
	for {
		at, b, ok, err := l.LatestSnapshot(below)
		switch {
		case err != nil:
			return 0, err
		case !ok || at < from:
			return from, nil
		case load(b) == nil:
			return at, nil
		}
		below = at - 1
	}
}

// RecoveredFrom is the end of what Open could trust.
func (l *Log) RecoveredFrom() model.Offset {
	l.append.Lock()
	defer l.append.Unlock()
	return max(l.vouched, l.Start())
}

// EmptyUntil returns the offset of the last mark if producer state was empty
// there: then no snapshot is needed, and nothing below to replay.
func (l *Log) EmptyUntil() (at model.Offset, ok bool) {
	l.append.Lock()
	defer l.append.Unlock()
	m := l.mark
	return m.Offset, !m.IsZero() && !m.Producers && m.Offset >= l.Start() && m.Offset <= l.End()
}

func (l *Log) snapshots() ([]model.Offset, error) {
	infos, err := l.fs.ReadDir(l.dir)
	if err != nil {
		return nil, err
	}
	var list []model.Offset
	for _, info := range infos {
		if at, suffix, ok := ParseFileName(info.Name); ok && suffix == snapshotSuffix {
			list = append(list, at)
		}
	}
	slices.Sort(list)
	return list, nil
}

// removeSnapshots removes those above an offset, after a truncation.
func (l *Log) removeSnapshots(above model.Offset) error {
	list, err := l.snapshots()
	if err != nil {
		return err
	}
	for _, at := range list {
		if at > above {
			if err := l.fs.Remove(l.path(at, snapshotSuffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// Kept tells that the caller has kept a mark: a start finds that one, or a later
// one, and what only earlier marks need can go. Until then a start may find any
// mark since the last one that was kept.
func (l *Log) Kept(m Mark) {
	l.removal.Lock()
	defer l.removal.Unlock()
	if l.Err() != nil {
		return // The directory may belong to somebody else.
	}
	list, err := l.snapshots()
	if err != nil {
		return // Tidiness only.
	}
	l.mu.Lock()
	bases := make(map[model.Offset]bool, len(l.mu.segments))
	for _, s := range l.mu.segments {
		bases[s.base] = true
	}
	l.mu.Unlock()
	for _, at := range list {
		if at < m.Offset && !bases[at] {
			l.fs.Remove(l.path(at, snapshotSuffix))
		}
	}
}
