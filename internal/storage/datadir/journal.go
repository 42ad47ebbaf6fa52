package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// The journal is the write-ahead log of a data directory; see docs/internals/decisions/0008-journal.md. Its files are filled with
// zeros before their first use and never grow, so a frame overwrites allocated blocks, and its sync writes no file
// system metadata.

const (
	journalFile = "barnabas-journal-"
	// MaxJournalFiles limits the number of files, which all stay open.
	MaxJournalFiles = 32
	// maxJournalBytes limits the total size of the files, and hence how much startup reads.
	maxJournalBytes = 128 << 20
	// journalShare is the inverse of the part of a small disk that the journal may take.
	journalShare = 32
	// maxZeroWrite limits the buffer of zeros.
	maxZeroWrite = 1 << 20
)

// JournalLimit returns the total size in bytes up to which the journal may grow.
func (d *Dir) JournalLimit() int64 {
	if u, err := d.Usage(); err == nil && u.Total > 0 {
		return min(u.Total/journalShare, maxJournalBytes)
	}
	return maxJournalBytes
}

// JournalFile is one file of the journal. It is not safe for concurrent use, except for Size.
type JournalFile struct {
	dir  *Dir
	path string
	size int64
	file vfs.File
	// writer writes whole blocks, so each write repeats lastBlock, the part of the last block that holds frames.
	writer    *vfs.DirectWriter
	lastBlock []byte
	salt      uint64
	// end is the position of the next frame. From usedEnd on, the file holds only zeros.
	end, usedEnd int64
}

// CreateJournalFile adds a file of at least size bytes to a journal that has index files. See Recycle for writeSize.
func (d *Dir) CreateJournalFile(index int, size int64, writeSize func(want int64) int64) (*JournalFile, error) {
	j := &JournalFile{dir: d, path: d.journalPath(index), size: wholeBlocks(size), end: vfs.BlockSize}
	if err := j.Recycle(index+1, writeSize); err != nil {
		j.Close()
		d.fs.Remove(j.path) // This only frees space. No other file counts this one yet.
		return nil, err
	}
	return j, nil
}

func (d *Dir) journalPath(i int) string { return filepath.Join(d.path, fmt.Sprint(journalFile, i)) }

func wholeBlocks(n int64) int64 { return (n + vfs.BlockSize - 1) &^ (vfs.BlockSize - 1) }

// Size returns the size of the file in bytes.
func (j *JournalFile) Size() int64 { return j.size }

// Room returns how many bytes of entries the next frame can have.
func (j *JournalFile) Room() int64 { return j.size - j.end - entriesAt }

// IsErased reports whether the file holds no records, not even discarded ones.
func (j *JournalFile) IsErased() bool { return j.usedEnd <= vfs.BlockSize }

// Write durably appends a frame. After a failure, the next frame takes the same position.
func (j *JournalFile) Write(f *Frame) error {
	f.number++
	sealFrame(f.b[f.start:], j.salt, f.number, f.lastDurable)
	from, n := j.end-int64(f.start), wholeBlocks(int64(len(f.b)))
	f.b = vfs.AlignedBuffer(f.b, int(n))
	clear(f.b[len(f.b):n])
	j.usedEnd = max(j.usedEnd, from+n)
	if err := j.writeDurably(f.b[:n], from); err != nil {
		return fmt.Errorf("datadir: journal: %w", err)
	}
	f.lastDurable = f.number
	j.end += f.Size()
	j.lastBlock = append(j.lastBlock[:0], f.b[len(f.b)&^(vfs.BlockSize-1):]...)
	return nil
}

func (j *JournalFile) writeDurably(blocks []byte, at int64) error {
	if _, err := j.writer.WriteAt(blocks, at); err != nil {
		return err
	}
	return j.file.Sync()
}

// Recycle durably discards the file's frames, and leaves their bytes for the next frames to overwrite. It erases what is
// left of the frames that the previous call discarded, so a second call erases the whole file. files is the number of
// files in the journal, and writeSize is called before each write of zeros and returns how many of the wanted bytes to write.
// After an error, the file must not be written until Recycle succeeds.
func (j *JournalFile) Recycle(files int, writeSize func(want int64) int64) error {
	if err := j.recycle(files, writeSize); err != nil {
		return fmt.Errorf("datadir: journal: %w", err)
	}
	return nil
}

func (j *JournalFile) recycle(files int, writeSize func(want int64) int64) error {
	if err := j.allocate(writeSize); err != nil {
		return err
	}
	if err := j.writeZeros(wholeBlocks(j.end), j.usedEnd, writeSize); err != nil {
		return err
	}
	j.salt = rand.Uint64()
	block := vfs.AlignedBuffer(nil, vfs.BlockSize)[:vfs.BlockSize]
	journalHeader{j.salt, uint64(j.size), uint64(files)}.put(block)
	if err := j.writeDurably(block, 0); err != nil {
		return err
	}
	j.end, j.usedEnd, j.lastBlock = vfs.BlockSize, wholeBlocks(j.end), nil
	return nil
}

// allocate creates the file, also if it was deleted or shortened while in use. The file is durable before it gets a
// header, so a header that does not match it is never the result of a crash.
func (j *JournalFile) allocate(writeSize func(want int64) int64) error {
	if j.file != nil {
		if info, err := j.dir.fs.Stat(j.path); !errors.Is(err, fs.ErrNotExist) && (err != nil || info.Size == j.size) {
			return err
		}
		j.Close()
	}
	f, err := j.dir.fs.Create(j.path)
	if err != nil {
		return err
	}
	j.file, j.writer = f, vfs.NewDirectWriter(f)
	f.Reserve(j.size) // Best effort: a contiguous file takes each frame in one operation.
	if err := cmp.Or(j.writeZeros(0, j.size, writeSize), f.Sync(), j.dir.fs.SyncDir(j.dir.path)); err != nil {
		j.Close()
		return err
	}
	return nil
}

func (j *JournalFile) writeZeros(from, to int64, writeSize func(want int64) int64) error {
	var zeros []byte
	for from < to {
		n := wholeBlocks(writeSize(min(to-from, maxZeroWrite)))
		zeros = vfs.AlignedBuffer(zeros, int(n))
		if _, err := j.writer.WriteAt(zeros[:n], from); err != nil {
			return err
		}
		from += n
	}
	return nil
}

// Close closes the file. There is no error to report, because every write was synced.
func (j *JournalFile) Close() {
	if j.file != nil {
		j.file.Close()
		j.file = nil
	}
}

// RemoveJournal durably removes the journal, which no log may rely on. The first file announces the removal and goes
// last, so that a crash in between does not look like the loss of a file.
func (d *Dir) RemoveJournal() error {
	err := d.announceJournalRemoval()
	if err == nil || errors.Is(err, fs.ErrNotExist) || vfs.IsNoSpace(err) {
		if err = d.removeJournalFiles(1, MaxJournalFiles); err == nil {
			err = d.removeJournalFiles(0, 1)
		}
	}
	if err != nil {
		return fmt.Errorf("datadir: journal: %w", err)
	}
	return nil
}

func (d *Dir) announceJournalRemoval() error {
	f, err := d.fs.OpenWrite(d.journalPath(0))
	if err != nil {
		return err
	}
	header := make([]byte, vfs.BlockSize) // A write of less would fail if the block is unreadable.
	journalHeader{}.put(header)
	_, err = f.WriteAt(header, 0)
	return cmp.Or(err, f.Sync(), f.Close())
}

func (d *Dir) removeJournalFiles(from, to int) error {
	removed := false
	for i := from; i < to; i++ {
		if _, err := d.fs.Stat(d.journalPath(i)); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := d.fs.Remove(d.journalPath(i)); err != nil {
			return err
		}
		removed = true
	}
	if !removed {
		return nil
	}
	return d.fs.SyncDir(d.path)
}
