package datadir

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// Recovery is the state from which a data directory's logs are recovered at startup.
type Recovery struct {
	// Clean is set if there was a clean shutdown file.
	Clean bool
	// Killed is set if only the previous owner's process died; see [Dir.KilledEpoch].
	Killed bool
	// HasPoints is set if MarksFile, which holds the recovery points, is valid for this directory.
	HasPoints bool
	Points    RecoveryPoints
	// Copied holds the points of a directory that is a copy. They may be older or newer than its logs, so they vouch for no
	// records.
	Copied RecoveryPoints
	// KafkaRecoveryPoints, LogStarts and HighWatermarks are Kafka's checkpoints.
	KafkaRecoveryPoints, LogStarts, HighWatermarks Offsets
	// Damaged holds the errors of corrupt checkpoint files that startup does not need. The next checkpoint replaces
	// those files.
	Damaged []error
}

// TakeRecovery reads the recovery points (MarksFile) and Kafka's checkpoints, and removes the clean shutdown file. A
// corrupt checkpoint is not an error if MarksFile supersedes it or if losing it only costs time.
func (d *Dir) TakeRecovery() (Recovery, error) {
	r, err := d.readRecovery(func(r *Recovery, file string) bool { return r.HasPoints || file != LogStartFile })
	if errors.Is(err, ErrDamaged) {
		err = fmt.Errorf("%w: restore it, or delete it, in which case records removed by DeleteRecords may reappear", err)
	}
	if err == nil {
		r.Clean, err = d.ConsumeCleanShutdown()
		r.Killed = !r.Clean && d.KilledEpoch() >= 0
	}
	return r, err
}

// PeekRecovery is like TakeRecovery, but changes nothing.
func (d *Dir) PeekRecovery() (Recovery, error) {
	return d.peekRecovery(func(*Recovery, string) bool { return false })
}

func (d *Dir) peekRecovery(dispensable func(r *Recovery, file string) bool) (Recovery, error) {
	r, err := d.readRecovery(dispensable)
	if err != nil {
		return r, err
	}
	r.Clean, err = exists(d.fs, filepath.Join(d.path, CleanFile))
	return r, err
}

func (d *Dir) readRecovery(dispensable func(r *Recovery, file string) bool) (r Recovery, err error) {
	if r.Points, r.HasPoints, err = d.ReadRecoveryPoints(); err != nil {
		return r, err
	}
	for file, to := range map[string]*Offsets{
		RecoveryPointFile: &r.KafkaRecoveryPoints, LogStartFile: &r.LogStarts, HighWatermarkFile: &r.HighWatermarks,
	} {
		switch *to, err = d.Checkpoint(file); {
		case err == nil:
		case errors.Is(err, ErrDamaged) && dispensable(&r, file):
			*to, r.Damaged = Offsets{}, append(r.Damaged, err)
		default:
			return r, err
		}
	}
	// A copy may lack Kafka's checkpoint, which has no checksum either. If the two files disagree, the lower offset deletes
	// nothing that one of them would keep.
	r.Copied = d.copiedPoints()
	for p, point := range r.Copied {
		if listed, ok := r.LogStarts[p]; !ok || point.Start < listed {
			r.LogStarts[p] = point.Start
		}
	}
	return r, nil
}

// Options fills in the recovery options for commitlog.Open of one log.
func (r *Recovery) Options(p model.Partition, o commitlog.Options) commitlog.Options {
	o.CopiedPoint = r.Copied[p]
	o.HighWatermark, o.StoredByName = r.HighWatermarks[p], true
	if r.HasPoints {
		// A log without a recovery point was created after the marks file was written.
		o.RecoveryPoint, o.Killed = r.Points[p], r.Killed
		return o
	}
	o.Start = r.LogStarts[p]
	o.Clean = r.Clean
	o.KafkaRecoveryPoint = r.KafkaRecoveryPoints[p]
	o.WrittenByKafka = true
	o.HadState = r.Copied[p].Revision > 0
	return o
}
