package datadir

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Earlier releases wrote version 1 of the journal: two files without a header, whose frames have a number in place of the
// salt and then their entries.

const (
	legacyJournalVersion = 1
	legacyEntriesAt      = numberAt
	// maxNumberGap is how far the number of a frame may exceed that of the previous frame in its file. Failed writes caused
	// gaps.
	maxNumberGap = 1 << 24
)

func isLegacyJournalFile(b []byte) bool {
	frames, _ := legacyFramesOf(b)
	return len(frames) > 0
}

func legacyFrameAt(b []byte) []byte {
	if b = checksummed(b); b == nil || b[versionAt] != legacyJournalVersion {
		return nil
	}
	return b
}

func legacyNumber(frame []byte) uint64 { return binary.BigEndian.Uint64(frame[saltAt:]) }

// follows reports whether a frame was written after the one with the given number. Otherwise it is from before the file
// was recycled.
func follows(frame []byte, number uint64) bool { return legacyNumber(frame)-number-1 < maxNumberGap }

// findLegacyFrame returns the position of the first frame in b that follows the one with the given number, or -1.
func findLegacyFrame(b []byte, number uint64) int {
	// Nearby numbers have the same high bytes, but for a carry.
	for _, n := range slices.Compact([]uint64{number >> 32, (number + maxNumberGap) >> 32}) {
		mark := binary.BigEndian.AppendUint32([]byte{legacyJournalVersion}, uint32(n))
		for at := versionAt; at < len(b); at++ {
			i := bytes.Index(b[at:], mark)
			if i < 0 {
				break
			}
			at += i
			if rest := b[at-versionAt:]; len(rest) >= legacyEntriesAt && follows(rest, number) && legacyFrameAt(rest) != nil {
				return at - versionAt
			}
		}
	}
	return -1
}

// legacyFramesOf is framesOf for version 1.
func legacyFramesOf(b []byte) (frames []storedFrame, damaged bool) {
	for len(b) >= legacyEntriesAt {
		last := legacyNumber(b) // Before the first intact frame, only this header tells which numbers are current.
		if len(frames) > 0 {
			last = frames[len(frames)-1].number
		}
		if frame := legacyFrameAt(b); frame != nil && (len(frames) == 0 || follows(frame, last)) {
			frames, b = append(frames, storedFrame{number: legacyNumber(frame), entries: frame[legacyEntriesAt:]}), b[len(frame):]
			continue
		}
		next := findLegacyFrame(b, last)
		if next < 0 {
			break // These are the zeros after the last frame, or a crash tore this frame before it was acknowledged.
		}
		b, damaged = b[next:], true
	}
	return frames, damaged
}
