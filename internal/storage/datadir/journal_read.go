package datadir

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// JournalKey identifies a log in the journal. The topic id distinguishes it from earlier or later topics of the same
// name.
type JournalKey struct {
	model.Partition
	TopicID model.TopicID
}

// JournalContents is an index of a journal. It is valid until the journal is written or removed.
type JournalContents struct {
	// Entries are the intact entries of each log.
	Entries map[JournalKey]LogJournal
	// Damage names a place where entries that were once durable may be missing. They may belong to any log. A frame
	// that a crash tore before it was acknowledged is not damage.
	Damage error
}

// ReadJournal checks and indexes the journal, with one file in memory at a time. It fails only if a file cannot be read or
// was written by a later release.
func (d *Dir) ReadJournal() (JournalContents, error) {
	r := journalReader{dir: d, contents: JournalContents{Entries: map[JournalKey]LogJournal{}}}
	if err := r.readAll(); err != nil {
		return JournalContents{}, fmt.Errorf("datadir: %s: %w", filepath.Join(d.path, journalFile+"*"), err)
	}
	return r.contents, nil
}

type journalReader struct {
	dir      *Dir
	contents JournalContents
	buf      []byte
	largest  int64 // The size of the largest file, so that buf need not grow in steps.
	// runs has the numbers of all frames.
	runs []frameRun
	// firstNumbers has the number of each file's first frame.
	firstNumbers [MaxJournalFiles]uint64
}

// frameRun stands for frames of one file that follow each other without a gap. The first one names previous as its predecessor.
type frameRun struct{ previous, first, last uint64 }

func (r *journalReader) readAll() error {
	count, isRemoved, isLegacy := uint64(0), false, false
	err := r.eachFile(vfs.BlockSize, func(_ int, b []byte) error {
		h, ok := headerOf(b)
		count, isRemoved = max(count, h.files), isRemoved || ok && h.files == 0
		return nil
	})
	if err == nil && count == 0 && !isRemoved {
		err = r.eachFile(maxJournalBytes, func(_ int, b []byte) error {
			isLegacy = isLegacy || isLegacyJournalFile(b)
			return nil
		})
	}
	if err != nil || isRemoved {
		return err
	}
	parse := framesOf
	if isLegacy {
		parse = legacyFramesOf
	}
	err = r.eachFile(maxJournalBytes, func(i int, b []byte) error {
		if first := checksummed(b); first != nil && first[versionAt] > journalVersion {
			return fmt.Errorf("unsupported journal version %d: run the release that wrote it", first[versionAt])
		}
		frames, damaged := parse(b)
		if _, hasHeader := headerOf(b); damaged || !hasHeader && uint64(i) < count {
			r.contents.Damage = fmt.Errorf("%s%d was %w", journalFile, i, ErrDamaged)
		}
		return r.index(i, b, frames)
	})
	// A file gets all its frames before the next file gets any.
	for _, log := range r.contents.Entries {
		slices.SortFunc(log.entries, func(a, b entryPlace) int {
			return cmp.Or(cmp.Compare(r.firstNumbers[a.file], r.firstNumbers[b.file]), cmp.Compare(a.position, b.position))
		})
	}
	r.contents.Damage = cmp.Or(r.contents.Damage, missingFrame(r.runs))
	return err
}

// eachFile calls visit with the index and up to limit bytes of each file. A missing file has no bytes.
func (r *journalReader) eachFile(limit int64, visit func(int, []byte) error) error {
	for i := range MaxJournalFiles {
		b, err := r.read(i, limit)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			err = visit(i, b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *journalReader) read(i int, limit int64) ([]byte, error) {
	f, err := r.dir.fs.Open(r.dir.journalPath(i))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	r.largest = max(r.largest, size)
	if size = min(size, limit); size > int64(len(r.buf)) {
		r.buf = make([]byte, min(r.largest, limit))
	}
	n, err := f.ReadAt(r.buf[:size], 0)
	if err == io.EOF {
		err = nil
	}
	return r.buf[:n], err
}

// index notes the frames of the i-th file, which are slices of its content.
func (r *journalReader) index(i int, content []byte, frames []storedFrame) error {
	for n, f := range frames {
		if n == 0 || f.previous > frames[n-1].number {
			r.runs = append(r.runs, frameRun{previous: f.previous, first: f.number})
		}
		r.runs[len(r.runs)-1].last, r.firstNumbers[i] = f.number, frames[0].number
		for b := f.entries; len(b) > 0; {
			key, t, rest, ok := cutEntry(b)
			if !ok {
				return ErrDamaged
			}
			place := entryPlace{
				from: t.From, epoch: t.Epoch, file: uint8(i), position: uint32(cap(content) - cap(t.Batches)),
				size: uint32(len(t.Batches)), checksum: crc32.Checksum(t.Batches, castagnoli),
			}
			r.contents.Entries[key], b = LogJournal{r.dir, append(r.contents.Entries[key].entries, place)}, rest
		}
	}
	return nil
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

// missingFrame finds a gap between frames. Files are recycled in the order of their use, so an intact journal has none.
func missingFrame(runs []frameRun) error {
	slices.SortFunc(runs, func(a, b frameRun) int { return cmp.Compare(a.first, b.first) })
	for i := 1; i < len(runs); i++ {
		if runs[i].previous > runs[i-1].last {
			return fmt.Errorf("%s* was %w: frame %d is missing", journalFile, ErrDamaged, runs[i].previous)
		}
	}
	return nil
}
