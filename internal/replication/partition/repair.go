package partition

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// ReadForRepair returns verified batches to replace another replica's damaged ones, and this log's
// [commitlog.Log.RemovedEnd]. Both leaders and followers serve it, up to the log end offset. That is safe because
// the caller compares leader epochs, and an offset and epoch identify the same record on every replica.
//
// It fails with [commitlog.ErrDamaged], ErrOutOfRange, ErrNotLeader or ErrOffline.
func (p *Partition) ReadForRepair(from model.Offset, maxBytes int) (r commitlog.Replacement, removedEnd model.Offset, err error) {
	if err := p.Err(); err != nil {
		return r, 0, err
	}
	log := p.Log()
	r, err = commitlog.NewRepairer(log).ReadReplacement(from, maxBytes)
	if errors.Is(err, commitlog.ErrOutOfRange) {
		return r, 0, ErrOutOfRange
	}
	if err != nil {
		return r, 0, p.readFailed(err)
	}
	return r, log.RemovedEnd(), nil
}
