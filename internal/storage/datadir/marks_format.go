package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errDamagedPoints reports a malformed or corrupt marks file. Every log is then recovered in full, which is slow but
// correct.
var errDamagedPoints = errors.New("datadir: the recovery point file is damaged")

// pointsFileHeader begins the first line. A file of another version is ignored,
// which costs a full recovery.
const pointsFileHeader = "barnabas-marks 2"

// extendedMarks ends the first line if each log's line has the four columns that earlier releases lack. Those releases
// ignore the additions, and drop them when they write the file.
const extendedMarks = " 1"

// fingerprint detects whether the recovery points in MarksFile still describe the directory that holds the file.
type fingerprint struct {
	// checksums holds two CRC-32C checksums of recovery-point-offset-checkpoint: one of its content when MarksFile was
	// written, and one of the content that was about to replace it. If the checkpoint matches neither, Kafka has run on
	// the directory since. The recovery points are then invalid, because Kafka may have truncated, appended to or
	// compacted the logs.
	checksums [2]uint32
	// birth identifies the directory (vfs.FS.Birth). The recovery points are invalid in a copy of the directory. If the
	// copy was taken while a broker ran, they may be older or newer than the logs, and cover data that the copy lacks.
	birth uint64
}

func (w fingerprint) matches(now fingerprint) bool {
	return !w.hasKafkaRunSince(now) && w.birth == now.birth
}

func (w fingerprint) hasKafkaRunSince(now fingerprint) bool {
	return !slices.Contains(w.checksums[:], now.checksums[0])
}

// format encodes the file. It has a header line (name, version, fingerprint and owner), a count, one line per log, and a
// hexadecimal CRC-32C of the preceding text.
func (m *marks) format() []byte {
	all := Offsets{}
	for p := range m.points {
		all[p] = 0
	}
	maps.Copy(all, m.highWatermarks)
	maps.Copy(all, m.cleaned)
	w := m.fingerprint
	b := fmt.Appendf(nil, "%s %08x %08x %016x%s%s\n%d\n", pointsFileHeader, w.checksums[0], w.checksums[1], w.birth, m.owner, extendedMarks, len(all))
	for _, p := range sortedPartitions(all) {
		b = appendRecoveryPoint(b, p, m.points[p], m.highWatermarks.orNone(p), m.cleaned.orNone(p))
	}
	return appendChecksum(b)
}

func (o Offsets) orNone(p model.Partition) model.Offset {
	if offset, ok := o[p]; ok {
		return offset
	}
	return model.NoOffset
}

// appendRecoveryPoint appends a log's line. more are further columns.
func appendRecoveryPoint(b []byte, p model.Partition, k commitlog.RecoveryPoint, more ...model.Offset) []byte {
	producers := int64(0)
	if k.Producers {
		producers = 1
	}
	b = append(b, p.Topic...)
	for _, n := range [...]int64{
		int64(p.Index), int64(k.Offset), int64(k.Segment), k.Position, int64(k.Start), k.MaxTimestamp, int64(k.MaxTimestampOffset),
		int64(k.IndexEntries), int64(k.TimeEntries), producers, k.Generation, k.Revision, int64(k.EpochSum),
	} {
		b = strconv.AppendInt(append(b, ' '), n, 10)
	}
	for _, n := range more {
		b = strconv.AppendInt(append(b, ' '), int64(n), 10)
	}
	return append(b, '\n')
}

// appendChecksum appends a line with the CRC-32C of b.
func appendChecksum(b []byte) []byte {
	return fmt.Appendf(b, "%08x\n", crc32.Checksum(b, castagnoli))
}

// checkedLines returns the lines before the one that appendChecksum added, or nil if the checksum does not match.
func checkedLines(b []byte) [][]byte {
	const sumLen = 9
	if len(b) < sumLen {
		return nil
	}
	body, sum := b[:len(b)-sumLen], b[len(b)-sumLen:]
	if fmt.Sprintf("%08x\n", crc32.Checksum(body, castagnoli)) != string(sum) {
		return nil
	}
	return bytes.Split(bytes.TrimSuffix(body, []byte("\n")), []byte("\n"))
}

// parseMarks is the reverse of format. The offsets are nil if an earlier release wrote the file.
func parseMarks(b []byte) (*marks, error) {
	lines := checkedLines(b)
	if len(lines) < 2 || string(lines[1]) != fmt.Sprint(len(lines)-2) {
		return nil, errDamagedPoints
	}
	m := &marks{points: make(RecoveryPoints, len(lines)-2), owner: parseOwner(strings.Fields(string(lines[0])))}
	w := &m.fingerprint
	if n, err := fmt.Sscanf(string(lines[0]), pointsFileHeader+" %08x %08x %016x", &w.checksums[0], &w.checksums[1], &w.birth); n != 3 || err != nil {
		return nil, errDamagedPoints
	}
	var columns []Offsets
	if bytes.HasSuffix(lines[0], []byte(extendedMarks)) {
		m.highWatermarks, m.cleaned = Offsets{}, Offsets{}
		columns = []Offsets{m.highWatermarks, m.cleaned}
	}
	for _, line := range lines[2:] {
		p, k, more, err := parseRecoveryPoint(line)
		if err != nil || len(more) < len(columns) {
			return nil, errDamagedPoints
		}
		if !k.IsZero() {
			m.points[p] = k
		}
		for i, offsets := range columns {
			if more[i] >= 0 {
				offsets[p] = model.Offset(more[i])
			}
		}
	}
	return m, nil
}

// parseRecoveryPoint is the reverse of appendRecoveryPoint.
func parseRecoveryPoint(line []byte) (p model.Partition, k commitlog.RecoveryPoint, more []int64, err error) {
	const legacyColumns, columns = 11, 13
	topic, rest, _ := bytes.Cut(line, []byte(" "))
	n := make([]int64, 0, columns+2)
	for field := range bytes.SplitSeq(rest, []byte(" ")) {
		value, err := strconv.ParseInt(string(field), 10, 64)
		if err != nil {
			return p, k, nil, err
		}
		n = append(n, value)
	}
	if len(n) != legacyColumns && len(n) < columns {
		return p, k, nil, errDamagedPoints
	}
	p = model.Partition{Topic: string(topic), Index: int32(n[0])}
	k = commitlog.RecoveryPoint{
		Offset: model.Offset(n[1]), Segment: model.Offset(n[2]), Position: n[3], Start: model.Offset(n[4]),
		MaxTimestamp: n[5], MaxTimestampOffset: model.Offset(n[6]),
		IndexEntries: int32(n[7]), TimeEntries: int32(n[8]), Producers: n[9] == 1, Generation: n[10],
	}
	if len(n) >= columns {
		k.Revision, k.EpochSum, more = n[11], uint32(n[12]), n[columns:]
	} else if !k.IsZero() {
		k.Revision = commitlog.LegacyRevision
	}
	return p, k, more, nil
}
