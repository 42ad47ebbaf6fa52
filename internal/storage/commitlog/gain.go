package commitlog

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Gain is what a log has gained since its last sync. Who makes it durable elsewhere, with those of many
// other logs, need not sync this one until later; after a crash he gives it back with [Log.Restore].
type Gain struct {
	// From is where the log ended before, and Epoch that of its last record then, model.NoEpoch if there
	// was none. Two logs that agree in both are the same up to there.
	From    model.Offset
	Epoch   model.Epoch
	Batches []byte
}

// Gain appends to buf what this sync is about, as Batches. It reports false if that is more than so many bytes, or
// cannot be read, or if a sealed segment is not on disk: then the files have to be synced. Recovery may go on behind
// a gap between segments, and no gain could fill that.
func (s *Syncing) Gain(buf []byte, maxBytes int) (Gain, bool) {
	l := s.l
	v, err := l.Read(s.from, s.end, maxBytes, false)
	if err != nil {
		return Gain{}, false
	}
	defer v.Close()
	if v.End() != s.end {
		return Gain{}, false
	}
	t := Gain{From: s.from, Batches: slices.Grow(buf, v.Size())[:len(buf)+v.Size()]}
	if _, err := v.Bytes(t.Batches[len(buf):]); err != nil {
		return Gain{}, false
	}
	if t.Epoch, err = l.EpochAt(s.from - 1); err != nil {
		return Gain{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// In another generation it may be bytes from before and after a truncation.
	return t, s.generation == l.mu.generation && l.mu.synced >= l.active().base
}

// Journaled says that the gain is durable elsewhere: FinishSync raises SyncedEnd, and leaves the files to a later sync.
func (s *Syncing) Journaled() { s.journaled = true }

// Holds reports whether the files have on disk what the log has below an offset: no gain is needed for that any more.
func (l *Log) Holds(end model.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.synced >= min(end, l.mu.end)
}

// relies reports whether something below an offset is durable by a gain only. Such a segment must not be taken out, for
// syncs would pass it over: a power cut could bring it back without its end, and recovery would drop all behind it.
func (l *Log) relies(below model.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.synced < min(l.mu.journaled, below)
}

// Restore appends what gains have beyond the end of the log, and returns how many bytes that was. They come in the order
// in which they were taken, and may be of any age: what does not continue this log is left out. What a truncation has
// cut may come back, if nothing has taken its place; then it is as if the crash had come before the truncation.
// The gains are needed until the next sync.
func (l *Log) Restore(gains []Gain) (bytes int, err error) {
	var chain []Gain // One batch each.
	for _, t := range gains {
		// A gain that begins inside those before it came after a truncation.
		for len(chain) > 0 && record.Batch(chain[len(chain)-1].Batches).End() > t.From {
			chain = chain[:len(chain)-1]
		}
		for len(t.Batches) > 0 {
			b, rest, err := record.Next(t.Batches)
			if err != nil {
				return 0, l.wrap("restore", err)
			}
			chain = append(chain, Gain{t.From, t.Epoch, b})
			t = Gain{b.End(), max(t.Epoch, b.LeaderEpoch()), rest}
		}
	}
	if len(chain) > 0 {
		if err := l.rewrite(chain[0].From, record.Batch(chain[len(chain)-1].Batches).End()); err != nil {
			return 0, err
		}
	}
	for _, t := range chain {
		if t.From != l.End() {
			continue
		}
		last, err := l.EpochAt(t.From - 1)
		if err != nil {
			return bytes, err
		}
		if last != t.Epoch && last != model.NoEpoch && t.Epoch != model.NoEpoch {
			continue
		}
		if _, err := l.AppendAt(t.Batches); err != nil {
			return bytes, err
		}
		bytes += len(t.Batches)
	}
	return bytes, nil
}

// rewrite writes what the log has between two offsets over itself, unless a mark vouches for it. After a sync that failed
// the page cache may have bytes that the disk has not, and call them clean: the next sync would not write them.
func (l *Log) rewrite(from, to model.Offset) error {
	var buf []byte
	for from, to = max(from, l.SyncedEnd(), l.Start()), min(to, l.End()); from < to; {
		v, err := l.Read(from, to, copyBlock, true)
		if err != nil || v.Size() == 0 {
			return err
		}
		if buf, err = v.Bytes(buf); err == nil {
			_, err = v.file.WriteAt(buf, v.pos)
		}
		from = v.End()
		if v.Close(); err != nil {
			return l.wrap("restore", err)
		}
	}
	return nil
}
