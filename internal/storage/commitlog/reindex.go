package commitlog

import (
	"context"
	"errors"
	"io/fs"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
)

// Reindexed is what Reindex wrote.
type Reindexed struct {
	Segments, Batches, Bytes int64
	// Offsets, Times and Aborted count the entries of the offset, time and transaction indexes.
	Offsets, Times, Aborted int64
}

// Reindex rebuilds all indexes from the batches and durably replaces the old files. aborted must hold all aborted
// transactions of the log, in marker order. An invalid batch yields a *Damage; the segments before it have then
// been reindexed. progress is called with the number of bytes read.
//
// An earlier recovery point counts the entries of the old indexes, so the caller must discard it first.
func (p Repairer) Reindex(ctx context.Context, aborted []AbortedTxn, progress func(bytes int)) (done Reindexed, err error) {
	l := p.log
	l.removal.Lock()
	defer l.removal.Unlock()
	l.append.Lock()
	defer l.append.Unlock()
	if err := l.Err(); err != nil {
		return done, err
	}
	r := &cleanReader{buf: make([]byte, checkBlock)}
	for i, s := range l.mu.segments {
		n := len(aborted)
		if i+1 < len(l.mu.segments) {
			n = len(abortedBelow(aborted, l.mu.segments[i+1].base))
		}
		if err := p.reindex(ctx, r, s, aborted[:n:n], progress, &done); err != nil {
			return done, l.wrap("reindex", err)
		}
		aborted = aborted[n:]
	}
	return done, nil
}

func (p Repairer) reindex(
	ctx context.Context, r *cleanReader, s *segment, aborted []AbortedTxn, progress func(int), done *Reindexed,
) error {
	fresh := p.log.newSegment(s.base)
	fresh.setEmpty()
	h, err := p.log.openFile(s)
	if err != nil {
		return err
	}
	defer h.release()
	for r.open(h, s.base, 0, s.size); r.more(); {
		pos := r.pos
		b, err := r.read()
		if err != nil {
			return err
		}
		size := r.pos - pos
		fresh.indexHeader(b, pos, size, p.log.opts.IndexInterval)
		done.Batches++
		progress(int(size))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	fresh.indexMaxTime()
	done.Segments++
	done.Bytes += s.size
	done.Offsets += int64(fresh.offsets.count())
	done.Times += int64(fresh.times.count())
	done.Aborted += int64(len(aborted))
	return p.putIndexes(s, fresh, aborted)
}

// indexIntact adds the intact batches in [from, size) of a file to the indexes of s, which readers must not see yet. It
// stops at unreadable bytes. If it meets damage, it returns the reason, and the segment's greatest timestamp is a guess.
func (l *Log) indexIntact(s *segment, file vfs.File, from, size int64) (damage, err error) {
	l.mu.Lock()
	interval := l.opts.IndexInterval
	l.mu.Unlock()
	w := newWalk(file, s.base, size, from, s.base)
	w.sparse = true
	damage = w.run(func(b record.Batch, position, size int64) bool {
		s.indexHeader(b, position, size, interval)
		return true
	})
	at := w.offset
	if err := unlessDamage(damage); err != nil || damage == nil && len(w.holes) == 0 {
		return nil, err
	} else if damage == nil {
		damage, at = w.holes[0].Err, w.holes[0].From
	}
	err = l.guessTimes(s, at)
	s.indexMaxTime()
	return damage, err
}

// rebuildingIndexes calls use, which loads or continues the offset and time indexes of a segment. If they are unreadable,
// shortened or deleted, it rebuilds them and tries again. That cannot wait for a repair, which needs a roll and a recovery
// point first. The caller holds append.
func (l *Log) rebuildingIndexes(s *segment, use func(*segment) error) error {
	cause := use(s)
	if !isDamage(cause) && !errors.Is(cause, fs.ErrNotExist) {
		return cause
	}
	if _, err := l.fs.Stat(l.dir); err != nil {
		return cause // The new files could not be created, so each append would read the segment again.
	}
	h, err := l.openFile(s)
	if err != nil {
		return err
	}
	defer h.release()
	fresh := l.newSegment(s.base)
	fresh.setEmpty()
	// If no batch is readable, the whole disk may be unreachable.
	if damage, err := l.indexIntact(fresh, h, 0, s.size); err != nil || damage != nil && fresh.size == 0 {
		return errors.Join(cause, damage, err)
	}
	if err := l.createIndexFiles(s); err != nil { // Emptying the files frees their bad blocks.
		return err
	}
	l.mu.Lock()
	s.offsets, s.times, s.sinceIndex = fresh.offsets, fresh.times, fresh.sinceIndex
	s.indexMaxTime()
	l.mu.Unlock()
	l.event(Event{Kind: EventIndexRebuilt, Segment: s.base, Err: cause})
	return use(s)
}

// putIndexes replaces the index files of a segment.
func (p Repairer) putIndexes(s, fresh *segment, aborted []AbortedTxn) error {
	l := p.log
	for i, b := range [...][]byte{fresh.offsets.tail, fresh.times.tail, FormatAborted(aborted)} {
		var err error
		if path := l.path(s.base, indexSuffixes[i]); indexSuffixes[i] == txnSuffix && len(b) == 0 {
			err = unlessMissing(l.fs.Remove(path))
		} else {
			err = vfs.WriteFile(l.fs, path, b)
		}
		if err != nil {
			return err
		}
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	fresh.finishSwap()
	l.mu.Lock()
	defer l.mu.Unlock()
	s.offsets, s.times = fresh.offsets, fresh.times
	s.offsets.untrimmed, s.times.untrimmed = false, false
	s.offsets.dirty, s.times.dirty = false, false
	s.sinceIndex, s.timesKnown, s.timesGuessed = fresh.sinceIndex, true, false
	s.maxTime, s.maxTimeOffset = fresh.maxTime, fresh.maxTimeOffset
	s.firstKnown, s.firstTime = fresh.firstKnown, fresh.firstTime
	s.aborted, s.hasTxns, s.txnsKnown, s.txnsDirty = aborted, len(aborted) > 0, true, false
	s.txnsUnwritten, s.txnsDeferred, s.txnsUnsummed = false, false, s.hasTxns || s.base < l.state.Load().TxnsEnd
	s.txnChanges++
	return nil
}
