package quorum

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Opening the metadata log truncates it at the first invalid byte, and sets the rest aside. If the disk has lost
// synced data, that would drop the topics created after that point and rename their logs to -stray. The log is
// therefore checked before it is modified.

// checkIntegrity rejects a log that is corrupt below the known synced offset. For a log restored from a backup, that
// offset is unknown. Such a log counts as corrupt if valid batches follow an invalid one.
func (q *Quorum) checkIntegrity(snapshot model.Offset) error {
	if !q.opts.FromBackup && q.opts.Synced <= snapshot {
		return nil
	}
	s, err := q.scanSegments(snapshot)
	isIntact := s.end >= q.opts.Synced
	if q.opts.FromBackup {
		isIntact = !s.validAfterGap
	}
	if err != nil || isIntact {
		return err
	}
	what := "damaged"
	if !q.opts.FromBackup {
		what = fmt.Sprintf("damaged: it was synced up to offset %d, and is intact up to %d", q.opts.Synced, max(s.end, snapshot))
	}
	return fmt.Errorf("%s: %s (%s): restore the directory from a backup, or %s; on a single node, "+
		"delete barnabas-applied to continue without the lost topics and settings", q.dir, what, s.location, rejoinEmpty)
}

// rejoinEmpty is the advice for a node that cannot trust its metadata directory.
const rejoinEmpty = "rejoin the cluster with an empty data directory (keep the old one: partitions with replication factor 1 have no other replica)"

// scanResult is the result of a log scan.
type scanResult struct {
	end           model.Offset // All earlier batches are present, valid and in order.
	location      string       // The file position of end.
	validAfterGap bool         // Set for a backup if an invalid batch is followed by valid batches that the snapshot does not cover.
}

// errScanDone ends a scan early.
var errScanDone = errors.New("seen enough")

func (q *Quorum) scanSegments(snapshot model.Offset) (s scanResult, err error) {
	segments, err := q.segments()
	if err != nil || len(segments) == 0 {
		return scanResult{location: "there is no segment"}, err
	}
	s.end = segments[0]
	broken := false
	// No checksum covers a batch's epoch. Epochs never decrease, and none is above that of the stored quorum state.
	minEpoch, maxEpoch := model.NoEpoch, model.Epoch(math.MaxInt32)
	if state, _, err := q.readState(); err == nil && state.Epoch > 0 { // The error is reported when the state is used.
		maxEpoch = state.Epoch
	}
	for _, base := range segments {
		name := commitlog.FileName(base, ".log")
		err := commitlog.EachBatch(q.fs, q.path(name), func(pos, _ int64, b record.Batch) error {
			switch complete := b.CRC() == b.ComputeCRC(); {
			case !complete || !q.opts.FromBackup && b.BaseOffset() != s.end:
				broken, s.location = true, fmt.Sprintf("%s, byte %d", name, pos)
			case !q.opts.FromBackup && (b.LeaderEpoch() < minEpoch || b.LeaderEpoch() > maxEpoch):
				broken = true
				s.location = fmt.Sprintf("%s, byte %d: epoch %d contradicts the previous batch or %s", name, pos, b.LeaderEpoch(), stateFile)
			case !broken:
				s.end, minEpoch = b.End(), b.LeaderEpoch()
			case b.BaseOffset() >= snapshot:
				s.validAfterGap = true
			}
			if s.validAfterGap || broken && !q.opts.FromBackup {
				return errScanDone
			}
			return nil
		})
		var damage *commitlog.Damage
		switch {
		case errors.Is(err, errScanDone):
			return s, nil
		case errors.As(err, &damage):
			broken, s.location = true, fmt.Sprintf("%s, byte %d", name, damage.Position)
			if !q.opts.FromBackup {
				return s, nil
			}
		case err != nil:
			return s, err
		}
		if !broken {
			s.location = name
		}
	}
	return s, nil
}

// segments returns the sorted base offsets of the log's segments.
func (q *Quorum) segments() (bases []model.Offset, err error) {
	infos, err := q.fs.ReadDir(q.dir)
	for _, i := range infos {
		if base, suffix, ok := commitlog.ParseFileName(i.Name); ok && suffix == ".log" {
			bases = append(bases, base)
		}
	}
	slices.Sort(bases)
	return bases, err
}

// restoreWindow is how long a node that was restored from a backup waits for all voters before a majority is enough.
const restoreWindow = time.Minute

// unanimousUntil returns the time until which a node that was restored from a backup must hear from all voters before an
// election; see [raft.Options.UnanimousUntil].
func (q *Quorum) unanimousUntil(now time.Time) time.Time {
	if !q.opts.FromBackup {
		return time.Time{}
	}
	return now.Add(restoreWindow)
}
