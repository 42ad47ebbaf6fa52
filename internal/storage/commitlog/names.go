package commitlog

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// File name suffixes of segments, and of files being deleted or swapped.
const (
	logSuffix      = ".log"
	indexSuffix    = ".index"
	timeSuffix     = ".timeindex"
	txnSuffix      = ".txnindex"
	snapshotSuffix = ".snapshot"
	deletedSuffix  = ".deleted" // Renamed by retention, removed later.
	cleanedSuffix  = ".cleaned" // Written by compaction, not yet complete.
	swapSuffix     = ".swap"    // Complete, about to replace its originals.
	asideSuffix    = ".aside"   // Removed from the log, and kept for AsideTime.

	// EpochFile is Kafka's list of leader epochs, in every log directory.
	EpochFile = "leader-epoch-checkpoint"
)

// indexSuffixes lists the index files of a segment, and segmentSuffixes all of its files. The .log file is deleted
// first; the next startup removes any orphaned indexes.
var (
	indexSuffixes   = [...]string{indexSuffix, timeSuffix, txnSuffix}
	segmentSuffixes = [...]string{logSuffix, indexSuffix, timeSuffix, txnSuffix}
)

// FileName returns Kafka's name for a file of the segment, or of the snapshot,
// at an offset: 20 digits and the suffix.
func FileName(base model.Offset, suffix string) string {
	return fmt.Sprintf("%020d%s", int64(base), suffix)
}

// ParseFileName splits a name like 00000000000000000042.log into offset and suffix. Several suffixes are returned as
// one, such as ".log.deleted".
func ParseFileName(name string) (base model.Offset, suffix string, ok bool) {
	digits, _, found := strings.Cut(name, ".")
	if !found || len(digits) != 20 {
		return 0, "", false
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || n < 0 {
		return 0, "", false
	}
	return model.Offset(n), name[20:], true
}

func (l *Log) path(base model.Offset, suffix string) string {
	return filepath.Join(l.dir, FileName(base, suffix))
}
