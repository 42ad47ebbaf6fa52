package partition

import (
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// ErrWrongProducerType means that the producer type does not match the topic. A Dafka topic accepts only Dafka
// producers, whose sequence numbers are the offsets. Other topics reject Dafka producers.
var ErrWrongProducerType = errors.New("partition: Dafka producers and Kafka producers cannot write to the same topic")

// AppendNumbered appends a batch that already has offsets. The batch must start at the log end offset, or above it
// if the records in between are permanently lost. In that case an empty log restarts at the batch's base offset. In
// other respects AppendNumbered behaves like AppendInEpoch.
//
// In addition to the errors of Append, it returns [commitlog.ErrNotNext] for offsets that the log already has.
func (p *Partition) AppendNumbered(epoch model.Epoch, b record.Batch, now time.Time) (Appended, error) {
	if !p.config.Load().Dafka {
		return Appended{}, ErrWrongProducerType
	}
	return p.append(b, appendConditions{acksAll: true, epoch: epoch, numbered: true}, now)
}

// appendNumberedLocked performs the log write for AppendNumbered.
func (p *Partition) appendNumberedLocked(b record.Batch, epoch model.Epoch) (base, end model.Offset, err error) {
	log, first := p.Log(), b.BaseOffset()
	switch at := log.End(); {
	case first < at:
		return model.NoOffset, at, fmt.Errorf("%w: %d, end %d", commitlog.ErrNotNext, first, at)
	case first > at && log.Size() == 0:
		if err := log.TruncateFullyAndStartAt(first, commitlog.ReasonRequest); err != nil {
			return model.NoOffset, at, err
		}
	}
	b.SetLeaderEpoch(epoch)
	end, err = log.AppendAt(b)
	return first, end, err
}

// skipMarker returns a successful result for a transaction marker without appending it. It is for Dafka topics, which
// cannot have transactions.
func (p *Partition) skipMarker() (Appended, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := p.mu.replica.HighWatermark()
	return Appended{Base: at, End: at, LogAppendTime: record.NoTimestamp, LogStart: p.Log().Start(), Epoch: p.mu.replica.Epoch()}, p.checkLeaderLocked()
}
