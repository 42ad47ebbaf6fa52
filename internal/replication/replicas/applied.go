package replicas

import (
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// appliedFile says up to which metadata offset the node has made the
// directories it was told to make, in the form of Kafka's checkpoints.
const appliedFile = "barnabas-applied"

// appliedKey is the one line of appliedFile.
func appliedKey() model.Partition { return model.Partition{Topic: metadata.LogTopic} }

// Applied is the metadata offset up to which a node has made what it was told to
// make in a directory, so that the metadata log was synced that far; 0 if nobody knows.
// Of a copy nobody does: its files are of different moments.
func Applied(d *datadir.Dir) model.Offset {
	end, copied := appliedIn(d)
	if copied {
		return 0
	}
	return end
}

// Copied reports that a directory is a copy of one in which something was made.
func Copied(d *datadir.Dir) bool {
	end, copied := appliedIn(d)
	return copied && end > 0
}

// ForgetApplied makes a directory one of which nobody knows that: its metadata log begins
// anew.
func ForgetApplied(d *datadir.Dir) error {
	return d.WriteCheckpoint(appliedFile, datadir.Offsets{})
}

// appliedIn is what a directory says of itself, and whether that was said of another
// one, whose copy it is.
func appliedIn(d *datadir.Dir) (end model.Offset, copied bool) {
	_, known, err := d.Marks()
	if err != nil {
		return 0, false
	}
	offsets, err := d.Checkpoint(appliedFile)
	if err != nil {
		return 0, false
	}
	return offsets[appliedKey()], !known
}

// wasMade reports whether a partition that was decided at an offset has been
// made here. What a snapshot says was decided long ago; but in a directory
// that comes from Kafka nothing is known, and Kafka makes what is missing.
func (d *disk) wasMade(created model.Offset) bool {
	return d.made > 0 && (created == model.NoOffset || created < d.made)
}

// applied says that all directories decided before end were made here, unless
// one could not be: then the next start makes it.
func (d *disk) applied(end model.Offset) error {
	if !d.allMade() {
		return nil
	}
	return d.dir.WriteCheckpoint(appliedFile, datadir.Offsets{appliedKey(): end})
}

// allMade reports whether every partition that was decided for this disk was made.
func (d *disk) allMade() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.mu.unmade) == 0
}
