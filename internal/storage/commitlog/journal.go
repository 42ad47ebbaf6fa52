package commitlog

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// JournalEntry holds the batches appended to a log since its last sync. A caller that writes the entries of many
// logs to a durable journal can defer syncing the logs themselves. After a crash it passes the entries to
// Open in [Options.Journal].
type JournalEntry struct {
	// From is the previous log end offset, and Epoch is the leader epoch of the record before it, or model.NoEpoch.
	// Two logs that agree on both are identical up to From.
	From    model.Offset
	Epoch   model.Epoch
	Batches []byte
}

// JournalEntry appends to buf the batches that this sync covers, and returns an entry whose Batches field is the
// result. It reports false if the batches exceed maxBytes or cannot be read, or if a sealed segment is not yet
// synced. The caller must then sync the files. Sealed segments must be synced because recovery may continue past a
// gap between segments, and no journal entry could fill that gap.
func (s *PendingSync) JournalEntry(buf []byte, maxBytes int) (JournalEntry, bool) {
	l := s.log
	batches, ok := s.appendBatches(buf, maxBytes)
	epoch, err := l.EpochAt(s.from - 1)
	if !ok || err != nil {
		return JournalEntry{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// If the generation changed, the bytes may mix data from before and after a truncation.
	return JournalEntry{s.from, epoch, batches}, s.generation == l.mu.generation && l.mu.synced >= l.active().base
}

func (s *PendingSync) appendBatches(buf []byte, maxBytes int) ([]byte, bool) {
	if all, ok := s.log.appendRecent(buf, s.from, s.end, maxBytes); ok {
		return all, true
	}
	v, err := s.log.Read(s.from, s.end, maxBytes, false)
	if err != nil {
		return nil, false
	}
	defer v.Close()
	if v.End() != s.end {
		return nil, false
	}
	all := slices.Grow(buf, v.Size())[:len(buf)+v.Size()]
	_, err = v.Bytes(all[len(buf):])
	return all, err == nil
}

// Journaled records that the entry is durable in the journal. FinishSync then advances SyncedEnd and leaves the
// files to a later sync.
func (s *PendingSync) Journaled() { s.journaled = true }

// IsSyncedBelow reports whether the log's own files are durable below an offset, so that the journal is no longer
// needed for that range.
func (l *Log) IsSyncedBelow(end model.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.synced >= min(end, l.mu.end)
}

// DependsOnJournal reports whether any record below an offset is durable only in the journal. The segment of such a
// record must not be deleted yet, because syncs skip deleted segments. A power failure could then bring the segment
// back without its tail, and recovery would drop all later segments.
func (l *Log) DependsOnJournal(below model.Offset) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.synced < min(l.mu.journaled, below)
}

// Journal gives access to one log's journal entries, in the order in which they were taken. Recovery reads only those that the
// log lacks, because a journal can be larger than the memory.
type Journal interface {
	Len() int
	// From returns that field of the i-th entry, without I/O.
	From(i int) model.Offset
	// Entry reads the i-th entry.
	Entry(i int) (JournalEntry, error)
}

// scanJournal calls visit with one entry for each batch from an offset on, in offset order. The journal may be nil.
func scanJournal(j Journal, from model.Offset, visit func(JournalEntry) error) error {
	if j == nil {
		return nil
	}
	// If an entry overlaps earlier ones, the log was truncated in between. So each entry is valid only below the starts of all
	// later ones, and limits holds those offsets, for the last entry first.
	var limits []model.Offset
	for i, limit := j.Len()-1, model.Offset(math.MaxInt64); i >= 0 && limit > from; i-- {
		limits, limit = append(limits, limit), min(limit, j.From(i))
	}
	for back, limit := range slices.Backward(limits) {
		t, err := j.Entry(j.Len() - 1 - back)
		if err != nil {
			return err
		}
		for len(t.Batches) > 0 {
			b, rest, err := record.Next(t.Batches)
			if err != nil {
				return fmt.Errorf("journal: %w", err)
			}
			if t.From >= from && b.End() <= limit {
				if err := visit(JournalEntry{t.From, t.Epoch, b}); err != nil {
					return err
				}
			}
			t = JournalEntry{b.End(), max(t.Epoch, b.LeaderEpoch()), rest}
		}
	}
	return nil
}

// journalChain holds the journal's entries for one log, split into one entry per batch, in offset order.
type journalChain []JournalEntry

// chainFrom reads a journal's batches from an offset on.
func chainFrom(j Journal, from model.Offset) (chain journalChain, err error) {
	err = scanJournal(j, from, func(t JournalEntry) error {
		chain = append(chain, t)
		return nil
	})
	return chain, err
}

// between returns the consecutive batches from an offset up to at most to, and their end offset. If to is
// model.NoOffset, it returns none.
func (c journalChain) between(from, to model.Offset) (batches []byte, end model.Offset) {
	i, _ := slices.BinarySearchFunc(c, from, func(t JournalEntry, o model.Offset) int { return cmp.Compare(t.From, o) })
	for end = from; i < len(c) && c[i].From == end && record.Batch(c[i].Batches).End() <= to; i++ {
		batches, end = append(batches, c[i].Batches...), record.Batch(c[i].Batches).End()
	}
	return batches, end
}

// appendJournal appends the journal's batches that continue the log at its end offset and leader epoch. That may restore
// records that a truncation had removed, if no later entry replaced them. The result is the same as if the crash had
// happened before the truncation.
func (o *opener) appendJournal() error {
	// The batches were accepted under earlier limits, so the current ones must not reject them. The caller has no producer
	// state for a snapshot yet.
	defer func(s settings) { o.opts = s }(o.opts)
	o.opts.segmentSettings, o.opts.Snapshot = Options{IndexInterval: o.opts.IndexInterval}.segmentSettings(), nil
	from, bytes := o.End(), 0
	err := scanJournal(o.given.Journal, from, func(t JournalEntry) error {
		if t.From != o.End() {
			return nil
		}
		last, err := o.EpochAt(t.From - 1)
		if err != nil {
			return err
		}
		epochsDiffer := last != t.Epoch && last != model.NoEpoch && t.Epoch != model.NoEpoch
		if epochsDiffer {
			return nil
		}
		bytes += len(t.Batches)
		_, err = o.AppendAt(t.Batches)
		return err
	})
	if err != nil {
		return err
	}
	if bytes > 0 {
		o.mu.unconfirmed = model.NoOffset // The journal has confirmed the batch that it continues.
		o.event(Event{Kind: EventRestored, Offset: from, End: o.End(), Bytes: int64(bytes)})
	}
	return nil
}
