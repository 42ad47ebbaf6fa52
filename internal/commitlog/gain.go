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
// not one piece, or cannot be read: then the files have to be synced.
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
	return t, s.generation == l.mu.generation // Else it may be bytes from before and after a truncation.
}

// Journaled says that the gain is durable elsewhere: FinishSync raises SyncedEnd, and leaves the files to a later sync.
func (s *Syncing) Journaled() { s.journaled = true }

// Holds reports whether the files have on disk what the log has below an offset: no gain is needed for that any more.
func (l *Log) Holds(end model.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.synced >= min(end, l.mu.end)
}

// syncJournaled syncs a log of which a sealed segment relies on a gain. It comes before segments are taken out, for
// syncs pass those over: a power cut could bring one back without its end, and recovery would drop all behind it.
func (l *Log) syncJournaled() error {
	l.mu.Lock()
	relies := l.mu.synced < min(l.mu.journaled, l.active().base)
	l.mu.Unlock()
	if !relies {
		return nil
	}
	return l.Sync()
}

// Restore appends what gains have beyond the end of the log, and returns how many bytes that was. They come in the order
// in which they were taken, and may be of any age: what does not continue this log is left out. What a truncation has
// cut may come back, if nothing has taken its place; then it is as if the crash had come before the truncation.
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
