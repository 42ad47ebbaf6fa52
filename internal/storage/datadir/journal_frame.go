package datadir

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

const (
	journalVersion = 2
	// These are the positions of a frame's fields after its length and checksum; see docs/internals/formats/data-directory.md.
	versionAt, saltAt, numberAt, previousAt, entriesAt = 8, 9, 17, 25, 33
	// entryHeaderBytes is the size of the header before an entry's topic name and batches.
	entryHeaderBytes = 16 + 4 + 8 + 4 + 2 + 4
)

// Frame collects the journal entries that one write makes durable. One Frame is reused for all writes of a journal,
// because it numbers them.
type Frame struct {
	// b begins at a block boundary of the file, so b[:start] repeats the end of the previous frame.
	b     []byte
	start int
	room  int64
	// number counts the writes, and lastDurable is the number of the last one that succeeded.
	number, lastDurable uint64
}

// EntrySize returns the room that an entry takes in a frame.
func EntrySize(p model.Partition, batchBytes int64) int64 {
	return entryHeaderBytes + int64(len(p.Topic)) + batchBytes
}

// Reset empties the frame and prepares it to be the next one in file j. It must be called before the first Add.
func (f *Frame) Reset(j *JournalFile) {
	f.b = append(append(f.b[:0], j.lastBlock...), make([]byte, entriesAt)...)
	f.start, f.room = len(j.lastBlock), j.Room()
}

// Size returns the frame's size in bytes.
func (f *Frame) Size() int64 { return int64(len(f.b) - f.start) }

// Room returns how many more bytes of entries fit in the frame's file.
func (f *Frame) Room() int64 { return f.room - (f.Size() - entriesAt) }

// Entry is a sync that is to be journaled.
type Entry struct {
	Partition model.Partition
	TopicID   model.TopicID
	Sync      *commitlog.PendingSync
	// ExpectedBytes is the likely size of its batches. A truncation or another sync can change that.
	ExpectedBytes int64
	// IsAdded is the result. It is false if the entry is unavailable or does not fit.
	IsAdded bool

	from, to int // The place that addInPlace has given it.
}

// Add adds entries, on up to the given number of goroutines.
func (f *Frame) Add(entries []Entry, workers int) {
	if workers > 1 {
		f.addInPlace(entries, workers)
	}
	for i := range entries {
		if e := &entries[i]; !e.IsAdded {
			f.b, e.IsAdded = e.appendTo(f.b, f.Room())
		}
	}
}

// addInPlace gives each entry a place of its expected size, so that all can be read at once. It adds those that fit theirs.
func (f *Frame) addInPlace(entries []Entry, workers int) {
	end, limit := len(f.b), len(f.b)+int(f.Room())
	for i := range entries {
		e := &entries[i]
		e.from, end = end, min(end+int(EntrySize(e.Partition, e.ExpectedBytes)), limit)
		e.to = end
	}
	f.b = vfs.AlignedBuffer(f.b, end)
	all := f.b[:end]
	parallel.For(workers, len(entries), func(i int) {
		e := &entries[i]
		b, ok := e.appendTo(all[e.from:e.from:e.to], int64(e.to-e.from))
		e.to, e.IsAdded = e.from+len(b), ok
	})
	for _, e := range entries {
		if e.from == len(f.b) {
			f.b = all[:e.to]
		} else { // An earlier entry has left a gap.
			f.b = append(f.b, all[e.from:e.to]...)
		}
	}
}

// appendTo appends the entry if it takes at most room bytes, and otherwise returns buf as it is.
func (e *Entry) appendTo(buf []byte, room int64) ([]byte, bool) {
	p := e.Partition
	b := append(append(buf, make([]byte, entryHeaderBytes)...), p.Topic...)
	t, ok := e.Sync.JournalEntry(b, int(max(room-EntrySize(p, 0), 0)))
	if !ok || int64(len(t.Batches)-len(buf)) > room {
		return buf, false
	}
	head := t.Batches[len(buf):]
	copy(head, e.TopicID[:])
	binary.BigEndian.PutUint32(head[16:], uint32(p.Index))
	binary.BigEndian.PutUint64(head[20:], uint64(t.From))
	binary.BigEndian.PutUint32(head[28:], uint32(t.Epoch))
	binary.BigEndian.PutUint16(head[32:], uint16(len(p.Topic)))
	binary.BigEndian.PutUint32(head[34:], uint32(len(t.Batches)-len(b)))
	return t.Batches, true
}

func cutEntry(b []byte) (key JournalKey, t commitlog.JournalEntry, rest []byte, ok bool) {
	if len(b) < entryHeaderBytes {
		return key, t, nil, false
	}
	batches := entryHeaderBytes + int64(binary.BigEndian.Uint16(b[32:]))
	end := batches + int64(binary.BigEndian.Uint32(b[34:]))
	if end > int64(len(b)) {
		return key, t, nil, false
	}
	key.Topic, key.Index, key.TopicID = string(b[entryHeaderBytes:batches]), int32(binary.BigEndian.Uint32(b[16:])), model.TopicID(b[:16])
	t.From, t.Epoch = model.Offset(binary.BigEndian.Uint64(b[20:])), model.Epoch(binary.BigEndian.Uint32(b[28:]))
	t.Batches = b[batches:end]
	return key, t, b[end:], true
}

// sealFrame fills in the fields before a frame's entries.
func sealFrame(b []byte, salt, number, previous uint64) {
	b[versionAt] = journalVersion
	binary.BigEndian.PutUint64(b[saltAt:], salt)
	binary.BigEndian.PutUint64(b[numberAt:], number)
	binary.BigEndian.PutUint64(b[previousAt:], previous)
	binary.BigEndian.PutUint32(b, uint32(len(b)-versionAt))
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[versionAt:], castagnoli))
}

// checksummed returns the frame of any version at the start of b, or nil if its length or checksum is wrong.
func checksummed(b []byte) []byte {
	if len(b) < numberAt {
		return nil
	}
	n := versionAt + int64(binary.BigEndian.Uint32(b))
	if n < numberAt || n > int64(len(b)) || crc32.Checksum(b[versionAt:n], castagnoli) != binary.BigEndian.Uint32(b[4:]) {
		return nil
	}
	return b[:n]
}

// storedFrame is a frame that was read from a file.
type storedFrame struct {
	salt, number, previous uint64
	entries                []byte
}

// frameAt returns the frame at the start of b, if it is intact and of the current version.
func frameAt(b []byte) (storedFrame, bool) {
	if b = checksummed(b); len(b) < entriesAt || b[versionAt] != journalVersion {
		return storedFrame{}, false
	}
	field := func(at int) uint64 { return binary.BigEndian.Uint64(b[at:]) }
	return storedFrame{field(saltAt), field(numberAt), field(previousAt), b[entriesAt:]}, true
}

// journalHeader is the content of a journal file's first block. It has the layout of a frame, so that releases that know
// only version 1 reject the journal instead of overlooking it.
type journalHeader struct {
	// salt is in every frame that was written since the file was recycled. It is unpredictable, so that nothing left over
	// in the file can pass for a frame, even a record that a producer made to look like one.
	salt uint64
	// size is the size of this file, and files the number of files in the journal, so that their loss is noticed. If
	// files is 0, the journal is being removed.
	size, files uint64
}

func (h journalHeader) put(block []byte) { sealFrame(block[:entriesAt], h.salt, h.size, h.files) }

func headerOf(file []byte) (journalHeader, bool) {
	f, ok := frameAt(file)
	return journalHeader{f.salt, f.number, f.previous}, ok
}
