package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/model"
)

// Disks is how requests reach the data directories of this node.
type Disks interface {
	// PersistLogStarts makes the log start offsets durable after DeleteRecords. It returns one result per partition.
	PersistLogStarts(ps []model.Partition) []error
	// LogDirs describes the data directories, with the logs of the wanted partitions. Nil selects all.
	LogDirs(wanted map[model.Partition]bool) []replicas.LogDir
	// Move moves a replica to the log directory at path, in the background. If the replica does not exist, it
	// remembers the directory and returns replicas.ErrUnknown.
	Move(p model.Partition, path string) error
}
