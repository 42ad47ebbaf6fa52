package datadir

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// JournalKey identifies a log in the journal. The topic id distinguishes it from earlier or later topics of the same
// name.
type JournalKey struct {
	model.Partition
	TopicID model.TopicID
}

// JournalContents is what a journal holds.
type JournalContents struct {
	// Entries are the intact entries of each log, the oldest first.
	Entries map[JournalKey][]commitlog.JournalEntry
	// Damage names a place where entries that were once durable may be missing. They may belong to any log. A frame
	// that a crash tore before it was acknowledged is not damage.
	Damage error
}

// ReadJournal reads the journal. It fails only if a file cannot be read or was written by a later release.
func (d *Dir) ReadJournal() (JournalContents, error) {
	files := make([][]byte, MaxJournalFiles)
	for i := range files {
		var err error
		if files[i], err = vfs.ReadFile(d.fs, d.journalPath(i), maxJournalBytes); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return JournalContents{}, wrap(err)
		}
	}
	contents, err := parseJournal(files...)
	if err != nil {
		return JournalContents{}, fmt.Errorf("datadir: %s: %w", filepath.Join(d.path, journalFile+"*"), err)
	}
	return contents, nil
}

// parseJournal takes the contents of the files by index, with nil for a missing one.
func parseJournal(files ...[]byte) (JournalContents, error) {
	read := legacyFramesOf
	count := uint64(0)
	for _, b := range files {
		if first := checksummed(b); first != nil && first[versionAt] > journalVersion {
			return JournalContents{}, fmt.Errorf("unsupported journal version %d: run the release that wrote it", first[versionAt])
		}
		h, ok := headerOf(b)
		if ok && h.files == 0 {
			return JournalContents{}, nil
		}
		count = max(count, h.files)
	}
	if count > 0 || !slices.ContainsFunc(files, isLegacyJournalFile) {
		read = framesOf
	}
	var frames []storedFrame
	var damage error
	for i, b := range files {
		some, damaged := read(b)
		if _, hasHeader := headerOf(b); damaged || !hasHeader && uint64(i) < count {
			damage = fmt.Errorf("%s%d was %w", journalFile, i, ErrDamaged)
		}
		frames = append(frames, some...)
	}
	slices.SortFunc(frames, func(a, b storedFrame) int { return cmp.Compare(a.number, b.number) })
	entries, err := entriesOf(frames)
	return JournalContents{entries, cmp.Or(damage, missingFrame(frames))}, err
}

// framesOf returns the frames of one file. A frame is synced before the next is written, so anything but a frame before
// the last one is damage.
func framesOf(file []byte) (frames []storedFrame, damaged bool) {
	h, ok := headerOf(file)
	b := file[min(len(file), vfs.BlockSize):]
	if !ok {
		first, ok := frameAt(b)
		if !ok {
			return nil, false // A crash may have interrupted the creation of the file.
		}
		h.salt = first.salt
	}
	damaged = h.size != uint64(len(file))
	mark := binary.BigEndian.AppendUint64([]byte{journalVersion}, h.salt)
	for at, expected := 0, 0; at+entriesAt <= len(b); {
		skipped := bytes.Index(b[at+versionAt:], mark)
		if skipped < 0 {
			break
		}
		at += skipped
		f, ok := frameAt(b[at:])
		if !ok {
			at++
			continue
		}
		frames, damaged = append(frames, f), damaged || at != expected
		at += entriesAt + len(f.entries)
		expected = at
	}
	return frames, damaged
}

// missingFrame finds a gap in sorted frames. Files are recycled in the order of their use, so an intact journal has none.
func missingFrame(frames []storedFrame) error {
	for i := 1; i < len(frames); i++ {
		if frames[i].previous > frames[i-1].number {
			return fmt.Errorf("%s* was %w: frame %d is missing", journalFile, ErrDamaged, frames[i].previous)
		}
	}
	return nil
}

func entriesOf(frames []storedFrame) (map[JournalKey][]commitlog.JournalEntry, error) {
	all := map[JournalKey][]commitlog.JournalEntry{}
	for _, f := range frames {
		for b := f.entries; len(b) > 0; {
			key, t, rest, ok := cutEntry(b)
			if !ok {
				return nil, ErrDamaged
			}
			all[key], b = append(all[key], t), rest
		}
	}
	return all, nil
}
