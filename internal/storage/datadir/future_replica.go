package datadir

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/barnabas-log/barnabas/model"
)

// MovedFile marks a log that was moved from another data directory, for as long as the old log may still exist. The
// file holds the id of the source data directory.
const MovedFile = "barnabas-moved"

// CreateFuture durably creates the directory of a future replica, which will replace a log in another data
// directory, and returns its name.
func (d *Dir) CreateFuture(p model.Partition, id model.TopicID, random io.Reader) (name string, err error) {
	unique, err := model.NewUUID(random)
	if err != nil {
		return "", err
	}
	name = DirName(p, Future, unique)
	err = d.WithReserve(func() error {
		if err := d.fs.MkdirAll(d.LogPath(name)); err != nil {
			return wrap(err)
		}
		return d.writeTopicID(d.LogPath(name), id, true)
	})
	if err == nil {
		err = d.SyncEntries()
	}
	return name, err
}

// FutureNameFits reports whether the directory name of a future replica fits the file name limit. Kafka does not move
// partitions of topics with longer names.
func FutureNameFits(p model.Partition) bool {
	return len(p.String())+1+hexDigits+len(futureSuffix) <= maxFileName
}

// PromoteFuture durably renames a future replica to the partition's name, and records the data directory that the log
// came from.
func (d *Dir) PromoteFuture(name string, p model.Partition, from model.UUID) error {
	if err := d.writeText(filepath.Join(name, MovedFile), []byte(from.String())); err != nil {
		return wrap(err)
	}
	if err := d.fs.Rename(d.LogPath(name), d.LogPath(p.String())); err != nil {
		return wrap(err)
	}
	return d.SyncEntries()
}

// DemoteToFuture undoes PromoteFuture for a future replica that could not replace the current log.
func (d *Dir) DemoteToFuture(p model.Partition, name string) error {
	if err := d.fs.Rename(d.LogPath(p.String()), d.LogPath(name)); err != nil {
		return wrap(err)
	}
	return d.SyncEntries()
}

// MovedFrom returns the data directory that a log was moved from, if the old log may still exist there.
func (d *Dir) MovedFrom(p model.Partition) (from model.UUID, ok bool, err error) {
	b, err := d.readText(filepath.Join(p.String(), MovedFile))
	if err != nil || b == nil {
		return from, false, err
	}
	from, err = model.ParseUUID(string(b))
	return from, err == nil, err
}

// ClearMovedFrom records that the old log is gone. The change is not synced; if a crash undoes it, it is repeated.
func (d *Dir) ClearMovedFrom(p model.Partition) error { return d.removeFromLog(p, MovedFile) }

// removeFromLog removes a file from a log's directory, if it exists.
func (d *Dir) removeFromLog(p model.Partition, file string) error {
	err := d.fs.Remove(filepath.Join(d.LogPath(p.String()), file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return wrap(err)
	}
	return nil
}
