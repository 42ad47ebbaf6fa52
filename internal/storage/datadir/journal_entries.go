package datadir

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// LogJournal reads one log's entries from the journal's files. The zero value has no entries.
type LogJournal struct {
	dir     *Dir
	entries []entryPlace
}

// entryPlace is a [commitlog.JournalEntry] with the place of its batches instead of their bytes.
type entryPlace struct {
	from           model.Offset
	epoch          model.Epoch
	file           uint8
	position, size uint32
	// checksum covers the batches, which are read again without the rest of their frame.
	checksum uint32
}

// Len implements [commitlog.Journal].
func (j LogJournal) Len() int { return len(j.entries) }

// From implements [commitlog.Journal].
func (j LogJournal) From(i int) model.Offset { return j.entries[i].from }

// Entry implements [commitlog.Journal].
func (j LogJournal) Entry(i int) (commitlog.JournalEntry, error) {
	e := j.entries[i]
	path, batches := j.dir.journalPath(int(e.file)), make([]byte, e.size)
	f, err := j.dir.fs.Open(path)
	if err != nil {
		return commitlog.JournalEntry{}, wrap(err)
	}
	defer f.Close()
	if n, err := f.ReadAt(batches, int64(e.position)); n < len(batches) {
		return commitlog.JournalEntry{}, fmt.Errorf("datadir: %s: %w", path, err)
	}
	if crc32.Checksum(batches, castagnoli) != e.checksum {
		return commitlog.JournalEntry{}, fmt.Errorf("datadir: %s has changed while it was read", path)
	}
	return commitlog.JournalEntry{From: e.from, Epoch: e.epoch, Batches: batches}, nil
}

// HasEntriesFrom reports whether an entry begins at or after an offset.
func (j LogJournal) HasEntriesFrom(from model.Offset) bool {
	return slices.ContainsFunc(j.entries, func(e entryPlace) bool { return e.from >= from })
}
