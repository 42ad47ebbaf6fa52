package datadir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// The journal temporarily holds the new batches of many logs, so that one sync makes them all durable; see
// docs/formats/data-directory.md. It alternates between two files. While one file is being written, the logs that
// rely on the other file are synced.

const (
	journalFile    = "barnabas-journal-"
	journalVersion = 1
	// frameHeaderBytes is the size of a frame's length and checksum. frameEntriesOffset is where its entries begin, after the version
	// and frame number.
	frameHeaderBytes, frameEntriesOffset = 8, 17
	// entryHeaderBytes is the size of the header before an entry's topic name and batches.
	entryHeaderBytes = 16 + 4 + 8 + 4 + 2 + 4
	// MaxJournalBytes limits each of the two files, and hence how much startup reads into memory.
	MaxJournalBytes = 64 << 20
	// A frame of less than smallFrame bytes that reaches the end of the file extends the file with zeroFill zero bytes. The
	// following frames then overwrite allocated blocks, so their syncs write no file system metadata and take half as long.
	smallFrame, zeroFill = 16 << 10, 128 << 10
	// maxNumberGap is how far the number of a frame may exceed that of the previous frame in its file. Failed writes cause
	// gaps.
	maxNumberGap = 1 << 24
)

// Frame is a group of entries that are written together.
type Frame struct {
	// b begins at a block boundary of the file, so b[:start] repeats the end of the previous frame.
	b     []byte
	start int
}

// Reset empties the frame and prepares it to be the next one in file j. It must be called before the first Add.
func (f *Frame) Reset(j *JournalFile) {
	f.b = append(append(f.b[:0], j.lastBlock...), make([]byte, frameEntriesOffset)...)
	f.start = len(j.lastBlock)
}

// Size returns the frame's size in bytes.
func (f *Frame) Size() int { return len(f.b) - f.start }

// Add adds the entry of a sync. It reports false if the entry is unavailable or exceeds maxBytes.
func (f *Frame) Add(p model.Partition, topic model.TopicID, s *commitlog.PendingSync, maxBytes int) bool {
	at := len(f.b)
	b := append(append(f.b, make([]byte, entryHeaderBytes)...), p.Topic...)
	t, ok := s.JournalEntry(b, maxBytes)
	if !ok {
		return false
	}
	f.b = t.Batches
	head := f.b[at:]
	copy(head, topic[:])
	binary.BigEndian.PutUint32(head[16:], uint32(p.Index))
	binary.BigEndian.PutUint64(head[20:], uint64(t.From))
	binary.BigEndian.PutUint32(head[28:], uint32(t.Epoch))
	binary.BigEndian.PutUint16(head[32:], uint16(len(p.Topic)))
	binary.BigEndian.PutUint32(head[34:], uint32(len(f.b)-len(b)))
	return true
}

// JournalFile is one of the two journal files. It is created on the first write. It is not safe for concurrent use.
type JournalFile struct {
	dir  *Dir
	path string
	file vfs.File
	// writer writes whole blocks, so each write repeats lastBlock, the part of the last block that holds frames.
	writer    *vfs.DirectWriter
	lastBlock []byte
	size      int64 // The total size of the frames.
	allocated int64 // The size of the file, including what follows the frames.
}

// JournalFiles returns the two journal files. The directory must have no journal yet, or it must have been removed.
func (d *Dir) JournalFiles() [2]JournalFile {
	return [2]JournalFile{{dir: d, path: d.journalPath(0)}, {dir: d, path: d.journalPath(1)}}
}

func (d *Dir) journalPath(i int) string { return filepath.Join(d.path, fmt.Sprint(journalFile, i)) }

// Size returns the total size of the file's frames in bytes.
func (j *JournalFile) Size() int64 { return j.size }

// FirstFrameNumber returns a number from which to count the frames of a new journal. It is unpredictable, so that no
// record that is left over in a recycled file can pass for the next frame, even if a producer made it look like one.
func FirstFrameNumber() uint64 { return rand.Uint64() >> 1 }

// Write durably appends a frame. Its number must be 1 to maxNumberGap above that of the previous frame.
func (j *JournalFile) Write(f *Frame, number uint64) error {
	if err := j.create(); err != nil {
		return fmt.Errorf("datadir: %w", err)
	}
	f.seal(number)
	from := j.size - int64(f.start)
	// Leave room for a header of zeros, which marks the end of the frames.
	n := (len(f.b) + frameHeaderBytes + vfs.BlockSize - 1) &^ (vfs.BlockSize - 1)
	if from+int64(n) > j.allocated && f.Size() < smallFrame {
		n += zeroFill
	}
	f.b = vfs.AlignedBuffer(f.b, n)
	clear(f.b[len(f.b):n])
	_, err := j.writer.WriteAt(f.b[:n], from)
	if err == nil {
		err = j.file.Sync()
	}
	if err != nil {
		_ = j.file.Truncate(j.size) // This only frees space; the next frame overwrites the position anyway.
		j.allocated = j.size
		return fmt.Errorf("datadir: %w", err)
	}
	j.size += int64(f.Size())
	j.allocated = max(j.allocated, from+int64(n))
	j.lastBlock = append(j.lastBlock[:0], f.b[len(f.b)&^(vfs.BlockSize-1):]...)
	return nil
}

// seal fills in the frame's header.
func (f *Frame) seal(number uint64) {
	b := f.b[f.start:]
	b[frameHeaderBytes] = journalVersion
	binary.BigEndian.PutUint64(b[frameHeaderBytes+1:], number)
	binary.BigEndian.PutUint32(b, uint32(len(b)-frameHeaderBytes))
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[frameHeaderBytes:], castagnoli))
}

func (j *JournalFile) create() error {
	if j.file != nil {
		return nil
	}
	f, err := j.dir.fs.Create(j.path)
	if err != nil {
		return err
	}
	if err := j.dir.fs.SyncDir(j.dir.path); err != nil {
		return errors.Join(err, f.Close())
	}
	j.file, j.writer = f, vfs.NewDirectWriter(f)
	return nil
}

// Recycle discards all frames like Truncate, but keeps the file's blocks for the next frames to overwrite. Freeing them
// can stall the disk for tens of milliseconds, especially if it is mounted with the discard option.
func (j *JournalFile) Recycle() error {
	if j.file == nil {
		return nil
	}
	if _, err := j.writer.WriteAt(vfs.AlignedBuffer(nil, vfs.BlockSize)[:vfs.BlockSize], 0); err != nil {
		return j.Truncate() // On a copy-on-write file system, even an overwrite needs space.
	}
	j.size, j.lastBlock = 0, nil
	return j.file.Sync()
}

// Truncate discards all frames. It keeps the file, because a vanishing file would break a concurrent copy of the
// directory.
func (j *JournalFile) Truncate() error {
	if j.file == nil {
		return nil
	}
	if err := j.file.Truncate(0); err != nil {
		return fmt.Errorf("datadir: %w", err)
	}
	j.size, j.allocated, j.lastBlock = 0, 0, nil
	return errors.Join(j.file.Sync(), j.Close())
}

// Close closes the file. Only an empty file may be written again.
func (j *JournalFile) Close() error {
	f := j.file
	if j.file = nil; f == nil {
		return nil
	}
	return f.Close()
}

// RemoveJournal removes both files, durably.
func (d *Dir) RemoveJournal() error {
	removed := false
	for i := range 2 {
		err := d.fs.Remove(d.journalPath(i))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("datadir: %w", err)
		}
		removed = removed || err == nil
	}
	if !removed {
		return nil
	}
	return d.SyncEntries()
}
