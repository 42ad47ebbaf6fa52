package datadir

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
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
	// Damage names the places where entries that were once durable are missing. They may belong to any log. A frame
	// that a crash tore before it was acknowledged is not damage.
	Damage error
}

// ReadJournal reads the journal. It fails only if a file cannot be read or was written by a later release.
func (d *Dir) ReadJournal() (JournalContents, error) {
	var files [2][]byte
	for i := range files {
		var err error
		if files[i], err = vfs.ReadFile(d.fs, d.journalPath(i), 2*MaxJournalBytes); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return JournalContents{}, fmt.Errorf("datadir: %w", err)
		}
	}
	entries, damage, err := parseJournal(files[:]...)
	if err != nil {
		return JournalContents{}, fmt.Errorf("datadir: %s: %w", filepath.Join(d.path, journalFile+"*"), err)
	}
	return JournalContents{entries, damage}, nil
}

func frameNumber(frame []byte) uint64 { return binary.BigEndian.Uint64(frame[frameHeaderBytes+1:]) }

// frameAt returns the intact frame at the start of b, or nil.
func frameAt(b []byte) []byte {
	if len(b) < frameEntriesOffset {
		return nil
	}
	n := frameHeaderBytes + int64(binary.BigEndian.Uint32(b))
	if n < frameEntriesOffset || n > int64(len(b)) || crc32.Checksum(b[frameHeaderBytes:n], castagnoli) != binary.BigEndian.Uint32(b[4:]) {
		return nil
	}
	return b[:n]
}

// follows reports whether a frame was written after the one with the given number. Otherwise it is from before the file
// was recycled.
func follows(frame []byte, number uint64) bool { return frameNumber(frame)-number-1 < maxNumberGap }

// findFrame returns the position of the first frame in b that follows the one with the given number, or -1.
func findFrame(b []byte, number uint64) int {
	// Nearby numbers have the same high bytes, but for a carry.
	for _, n := range slices.Compact([]uint64{number >> 32, (number + maxNumberGap) >> 32}) {
		mark := binary.BigEndian.AppendUint32([]byte{journalVersion}, uint32(n))
		for at := frameHeaderBytes; at < len(b); at++ {
			i := bytes.Index(b[at:], mark)
			if i < 0 {
				break
			}
			at += i
			if rest := b[at-frameHeaderBytes:]; len(rest) >= frameEntriesOffset && follows(rest, number) && frameAt(rest) != nil {
				return at - frameHeaderBytes
			}
		}
	}
	return -1
}

// framesOf returns the frames of one file. A frame is synced before the next is written, so anything but a frame before
// the last one is damage.
func framesOf(b []byte) (frames [][]byte, damaged bool) {
	for len(b) >= frameEntriesOffset {
		last := frameNumber(b) // Before the first intact frame, only this header tells which numbers are current.
		if len(frames) > 0 {
			last = frameNumber(frames[len(frames)-1])
		}
		if frame := frameAt(b); frame != nil && (len(frames) == 0 || follows(frame, last)) {
			frames, b = append(frames, frame), b[len(frame):]
			continue
		}
		next := findFrame(b, last)
		if next < 0 {
			break // These are the zeros after the last frame, or a crash tore this frame before it was acknowledged.
		}
		b, damaged = b[next:], true
	}
	return frames, damaged
}

func parseJournal(files ...[]byte) (entries map[JournalKey][]commitlog.JournalEntry, damage, err error) {
	var frames [][]byte
	for i, b := range files {
		some, damaged := framesOf(b)
		if frames = append(frames, some...); damaged {
			damage = fmt.Errorf("%s%d was %w", journalFile, i, ErrDamaged)
		}
	}
	slices.SortFunc(frames, func(a, b []byte) int { return cmp.Compare(frameNumber(a), frameNumber(b)) })
	all := map[JournalKey][]commitlog.JournalEntry{}
	for _, frame := range frames {
		if version := frame[frameHeaderBytes]; version != journalVersion {
			return nil, nil, fmt.Errorf("unsupported journal version %d: run the release that wrote it", version)
		}
		for b := frame[frameEntriesOffset:]; len(b) > 0; {
			key, t, rest, ok := cutEntry(b)
			if !ok {
				return nil, nil, ErrDamaged
			}
			all[key], b = append(all[key], t), rest
		}
	}
	return all, damage, nil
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
	key = JournalKey{model.Partition{Topic: string(b[entryHeaderBytes:batches]), Index: int32(binary.BigEndian.Uint32(b[16:]))}, model.TopicID(b[:16])}
	t = commitlog.JournalEntry{From: model.Offset(binary.BigEndian.Uint64(b[20:])), Epoch: model.Epoch(binary.BigEndian.Uint32(b[28:])), Batches: b[batches:end]}
	return key, t, b[end:], true
}
