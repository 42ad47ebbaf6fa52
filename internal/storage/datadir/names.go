package datadir

import (
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// File names in a data directory. MarksFile, ReserveFile and StoreLog are specific to Barnabas, and the others are
// Kafka's. StoreLog exists only in Dafka stores, and its name cannot be that of a partition.
const (
	LockFile          = ".lock"
	MetaFile          = "meta.properties"
	RestoringFile     = "barnabas-restoring"
	CleanFile         = ".kafka_cleanshutdown"
	RecoveryPointFile = "recovery-point-offset-checkpoint"
	LogStartFile      = "log-start-offset-checkpoint"
	HighWatermarkFile = "replication-offset-checkpoint"
	CleanerFile       = "cleaner-offset-checkpoint"
	MarksFile         = "barnabas-marks"
	ReserveFile       = "barnabas-reserve"
	PartitionMetaFile = "partition.metadata"
	MetadataLog       = "__cluster_metadata-0"
	StoreLog          = "dafka-partitions"
	deleteSuffix      = "-delete"
	futureSuffix      = "-future"
	straySuffix       = "-stray"
)

// DirKind is the role of a partition directory.
type DirKind int

// Kinds of directories.
const (
	// Live is the log of a partition.
	Live DirKind = iota
	// Deleted is a log that awaits removal: TOPIC-N.UUID-delete.
	Deleted
	// Future is a future replica, which will replace a log in another data directory: TOPIC-N.UUID-future.
	Future
	// Stray is a log that is not in the cluster metadata: TOPIC-N.UUID-stray.
	Stray
)

// LogDir is a directory that holds a log.
type LogDir struct {
	// Name is the directory's base name.
	Name      string
	Partition model.Partition
	Kind      DirKind
}

// ParseLogDir parses the name of a partition directory. It reports false for any other name.
func ParseLogDir(name string) (LogDir, bool) {
	d := LogDir{Name: name}
	plain := name
	for suffix, kind := range map[string]DirKind{deleteSuffix: Deleted, futureSuffix: Future, straySuffix: Stray} {
		if rest, ok := strings.CutSuffix(name, suffix); ok {
			dot := strings.LastIndexByte(rest, '.')
			if dot < 0 {
				continue // A topic may be named "x-delete", but its directory name then ends with the partition number.
			}
			d.Kind, plain = kind, rest[:dot]
		}
	}
	dash := strings.LastIndexByte(plain, '-')
	if dash <= 0 {
		return d, false
	}
	digits := plain[dash+1:]
	n, err := strconv.ParseUint(digits, 10, 31)
	if err != nil || strconv.Itoa(int(n)) != digits {
		return d, false
	}
	d.Partition = model.Partition{Topic: plain[:dash], Index: int32(n)}
	return d, true
}

const (
	maxFileName = 255
	hexDigits   = 32 // The length of a UUID in hexadecimal.
)

// DirName returns the directory name for a log of the given kind. unique avoids collisions if a topic is created and
// deleted repeatedly.
func DirName(p model.Partition, kind DirKind, unique model.UUID) string {
	suffix := [...]string{Deleted: deleteSuffix, Future: futureSuffix, Stray: straySuffix}[kind]
	if kind == Live {
		return p.String()
	}
	// Kafka writes the UUID in hexadecimal without dashes, and keeps the whole
	// name within the 255 bytes of a file name.
	prefix := p.String()
	if space := maxFileName - len(suffix) - 1 - hexDigits; len(prefix) > space {
		number := prefix[strings.LastIndexByte(prefix, '-'):]
		prefix = prefix[:space-len(number)] + number
	}
	return prefix + "." + hex.EncodeToString(unique[:]) + suffix
}
