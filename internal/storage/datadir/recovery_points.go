package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// RecoveryPoints holds the recovery point of each log.
type RecoveryPoints map[model.Partition]commitlog.RecoveryPoint

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errDamagedPoints reports a malformed or corrupt marks file. Every log is then recovered in full, which is slow but
// correct.
var errDamagedPoints = errors.New("datadir: the recovery point file is damaged")

// pointsFileHeader begins the first line. A file of another version is ignored,
// which costs a full recovery.
const pointsFileHeader = "barnabas-marks 2"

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

func (w fingerprint) matches(recoveryPoints []byte, birth uint64) bool {
	sum := crc32.Checksum(recoveryPoints, castagnoli)
	return (sum == w.checksums[0] || sum == w.checksums[1]) && w.birth == birth
}

// formatRecoveryPoints encodes the recovery point file. It has a header line (name, version and fingerprint), a count,
// one line per log, and a hexadecimal CRC-32C of the preceding text.
func formatRecoveryPoints(m RecoveryPoints, w fingerprint) []byte {
	b := fmt.Appendf(nil, "%s %08x %08x %016x\n%d\n", pointsFileHeader, w.checksums[0], w.checksums[1], w.birth, len(m))
	for _, p := range sortedPartitions(m) {
		b = appendRecoveryPoint(b, p, m[p])
	}
	return appendChecksum(b)
}

func appendRecoveryPoint(b []byte, p model.Partition, k commitlog.RecoveryPoint) []byte {
	producers := 0
	if k.Producers {
		producers = 1
	}
	return fmt.Appendf(b, "%s %d %d %d %d %d %d %d %d %d %d %d\n", p.Topic, p.Index, k.Offset, k.Segment, k.Position,
		k.Start, k.MaxTimestamp, k.MaxTimestampOffset, k.IndexEntries, k.TimeEntries, producers, k.Generation)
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

// parseRecoveryPoints is the reverse of formatRecoveryPoints.
func parseRecoveryPoints(b []byte) (m RecoveryPoints, w fingerprint, err error) {
	lines := checkedLines(b)
	if len(lines) < 2 || string(lines[1]) != fmt.Sprint(len(lines)-2) {
		return nil, w, errDamagedPoints
	}
	if n, err := fmt.Sscanf(string(lines[0]), pointsFileHeader+" %08x %08x %016x", &w.checksums[0], &w.checksums[1], &w.birth); n != 3 || err != nil {
		return nil, w, errDamagedPoints
	}
	m = make(RecoveryPoints, len(lines)-2)
	for _, line := range lines[2:] {
		p, k, err := parseRecoveryPoint(line)
		if err != nil {
			return nil, w, err
		}
		m[p] = k
	}
	return m, w, nil
}

func parseRecoveryPoint(line []byte) (p model.Partition, k commitlog.RecoveryPoint, err error) {
	topic, rest, _ := bytes.Cut(line, []byte(" "))
	p.Topic = string(topic)
	var n [11]int64
	for i := range n {
		var field []byte
		field, rest, _ = bytes.Cut(rest, []byte(" "))
		if n[i], err = parseInt(field); err != nil {
			return p, k, errDamagedPoints
		}
	}
	p.Index = int32(n[0])
	k = commitlog.RecoveryPoint{
		Offset: model.Offset(n[1]), Segment: model.Offset(n[2]), Position: n[3], Start: model.Offset(n[4]),
		MaxTimestamp: n[5], MaxTimestampOffset: model.Offset(n[6]),
		IndexEntries: int32(n[7]), TimeEntries: int32(n[8]), Producers: n[9] == 1, Generation: n[10],
	}
	return p, k, nil
}

// parseInt is strconv.ParseInt for a byte slice, without allocating a string.
func parseInt(b []byte) (int64, error) {
	neg := len(b) > 0 && b[0] == '-'
	if neg {
		b = b[1:]
	}
	if len(b) == 0 || len(b) > 19 {
		return 0, errDamagedPoints
	}
	var n uint64
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, errDamagedPoints
		}
		n = n*10 + uint64(c-'0')
	}
	if n > 1<<63-1 {
		return 0, errDamagedPoints
	}
	if neg {
		return -int64(n), nil
	}
	return int64(n), nil
}

// ReadRecoveryPoints reads the recovery points. known is false if the marks file is missing or corrupt, the directory is a copy,
// or Kafka has run on it since. Kafka's checkpoints and clean shutdown file then decide what is trusted.
func (d *Dir) ReadRecoveryPoints() (m RecoveryPoints, known bool, err error) {
	b, err := d.readText(MarksFile)
	if err != nil || len(b) == 0 {
		return RecoveryPoints{}, false, err
	}
	recovery, err := d.readText(RecoveryPointFile)
	if err != nil {
		return RecoveryPoints{}, false, err
	}
	birth, err := d.fs.Birth(d.path)
	if err != nil {
		return RecoveryPoints{}, false, fmt.Errorf("datadir: %w", err)
	}
	m, w, err := parseRecoveryPoints(b)
	if err != nil || !w.matches(recovery, birth) {
		return RecoveryPoints{}, false, nil
	}
	return m, true, nil
}

// WriteRecoveryPoints durably replaces MarksFile. If recoveryPoints is set, it also writes Kafka's
// recovery-point-offset-checkpoint. That file matters only if Kafka takes over the directory, so callers request it
// at a clean shutdown and occasionally in between.
func (d *Dir) WriteRecoveryPoints(m RecoveryPoints, recoveryPoints bool) error {
	d.recoveryPointsMu.Lock()
	defer d.recoveryPointsMu.Unlock()
	old, err := d.readText(RecoveryPointFile)
	if err != nil {
		return err
	}
	birth, err := d.fs.Birth(d.path)
	if err != nil {
		return fmt.Errorf("datadir: %w", err)
	}
	w := fingerprint{[2]uint32{crc32.Checksum(old, castagnoli), crc32.Checksum(old, castagnoli)}, birth}
	points := Offsets{}
	if recoveryPoints {
		for p, k := range m {
			points[p] = k.Offset
		}
		w.checksums[1] = crc32.Checksum(points.Format(), castagnoli)
	}
	path := filepath.Join(d.path, MarksFile)
	if err := d.WithReserve(func() error { return vfs.WriteFile(d.fs, path, formatRecoveryPoints(m, w)) }); err != nil {
		return fmt.Errorf("datadir: marks: %w", err)
	}
	if !recoveryPoints {
		return nil
	}
	return d.WriteCheckpoint(RecoveryPointFile, points)
}
