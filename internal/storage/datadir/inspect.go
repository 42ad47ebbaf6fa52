package datadir

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Contents summarizes a data directory, for deciding whether a node may start with it.
type Contents struct {
	// Meta is the identity, the zero Meta if there is none.
	Meta Meta
	// HasMetadata is set if the directory holds the metadata log.
	HasMetadata bool
	// Used is set if a broker has run on the directory, beyond an incomplete first startup.
	Used bool
}

// Inspect inspects a data directory without changing it. A missing directory is treated as empty.
func Inspect(fsys vfs.FS, path string) (Contents, error) {
	var c Contents
	infos, err := fsys.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return c, wrap(err)
	}
	has := func(name string) bool {
		return slices.ContainsFunc(infos, func(i vfs.Info) bool { return i.Name == name })
	}
	c.HasMetadata = has(MetadataLog)
	// RecoveryPointFile and MarksFile are written only once a metadata log exists.
	c.Used = !has(StoreLog) && (has(RecoveryPointFile) || has(MarksFile) || slices.ContainsFunc(infos, isPartition))
	if has(MetaFile) {
		c.Meta, err = readMeta(fsys, path)
	}
	return c, err
}

func isPartition(i vfs.Info) bool {
	_, ok := ParseLogDir(i.Name)
	return ok && i.Dir && i.Name != MetadataLog
}
