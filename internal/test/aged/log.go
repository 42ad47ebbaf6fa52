package aged

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Log is the history of a partition. The same value always yields the same bytes.
type Log struct {
	Start model.Offset
	// Segments are sealed, and an active one follows them. Each has Batches small batches of one record.
	Segments, Batches int
	// HoleBytes adds about that much to each sealed segment, in batches of zeros that take no space on a real file system.
	HoleBytes int64
	// Epochs leader epochs are spread over the segments. The last one is LastEpoch.
	Epochs int
	// The timestamps reach from Age ago until now. Within a segment they are in no order.
	Age time.Duration
	// Idempotent gives each segment a producer of its own, which expires after a day.
	Idempotent bool
	// Aborts ends each segment with a transaction of one record, and its abort marker.
	Aborts bool
}

// logWriter appends a Log.
type logWriter struct {
	Log
	log       *commitlog.Log
	now       time.Time
	rng       *rand.Rand
	producers *producerstate.State
	hole      *holeBatch
}

// Write replaces the contents of a log directory, and returns its recovery point. Nothing is synced.
func (l Log) Write(fsys vfs.FS, dir string, now time.Time) (_ commitlog.RecoveryPoint, err error) {
	w := &logWriter{Log: l, now: now, rng: rand.New(rand.NewPCG(1, 2)), producers: producerstate.New(producerstate.Options{})}
	snapshot := func() commitlog.Snapshot { return w.producers.Freeze() }
	options := commitlog.Options{SegmentBytes: 1<<31 - 1, SegmentAge: 2 * l.Age, Snapshot: snapshot}
	if w.log, err = commitlog.Open(sparseFS{fsys}, dir, options); err != nil {
		return commitlog.RecoveryPoint{}, err
	}
	defer func() { err = errors.Join(err, w.log.Close()) }()
	if err = w.log.TruncateFullyAndStartAt(l.Start, commitlog.ReasonRequest); err == nil && l.HoleBytes > 0 {
		w.hole, err = newHoleBatch()
	}
	for i := 0; i <= l.Segments && err == nil; i++ {
		err = w.appendSegment(i)
	}
	if err != nil {
		return commitlog.RecoveryPoint{}, err
	}
	return w.log.Checkpoint(snapshot())
}

func (w *logWriter) appendSegment(i int) error {
	span := w.Age / time.Duration(w.Segments+1)
	from := w.now.Add(time.Duration(i)*span - w.Age)
	epoch := LastEpoch - model.Epoch((w.Segments-i)*w.Epochs/(w.Segments+1))
	w.producers.Expire(from, 24*time.Hour)
	err := w.log.Roll()
	if i%128 == 0 && err == nil { // Close the earlier segments. A later sync would open them all again.
		err = w.log.Sync()
		w.log.Idle()
	}
	for n := w.HoleBytes / holeBatchBytes; n > 0 && i < w.Segments && err == nil; n-- {
		_, _, err = w.log.Append(w.hole.at(from), epoch, from)
	}
	for sequence := 0; sequence < w.Batches && err == nil; sequence++ {
		var o record.BuilderOptions
		if w.Idempotent {
			o.Producer = &record.Producer{ID: model.ProducerID(i), Sequence: int32(sequence)}
		}
		err = w.appendRecord(o, epoch, from.Add(time.Duration(w.rng.Int64N(int64(span)))))
	}
	if w.Aborts && err == nil {
		err = w.appendAborted(model.ProducerID(w.Segments+1+i), epoch, from)
	}
	return err
}

func (w *logWriter) appendAborted(id model.ProducerID, epoch model.Epoch, at time.Time) error {
	if err := w.appendRecord(record.BuilderOptions{Producer: &record.Producer{ID: id}, Transactional: true}, epoch, at); err != nil {
		return err
	}
	marker := record.EndTxnMarker(id, 0, 0, record.Abort, at.UnixMilli())
	if _, _, err := w.log.Append(marker, epoch, at); err != nil {
		return err
	}
	done, _ := w.producers.Apply(marker)
	w.producers.SetHighWatermark(w.log.End())
	return w.log.AppendAborted(commitlog.AbortedTxn{ProducerID: id, First: done.FirstOffset, Last: done.LastOffset, LastStable: done.LastStable})
}

func (w *logWriter) appendRecord(o record.BuilderOptions, epoch model.Epoch, at time.Time) error {
	text := fmt.Appendf(nil, "aged-%d", w.log.End())
	b, err := batchOf(o, record.Record{Timestamp: at.UnixMilli(), Key: text, Value: text})
	if err != nil {
		return err
	}
	_, _, err = w.log.Append(b, epoch, at)
	w.producers.Apply(b)
	return err
}

func batchOf(o record.BuilderOptions, records ...record.Record) (record.Batch, error) {
	b := record.NewBuilder(o)
	for _, r := range records {
		if err := b.Add(r); err != nil {
			return nil, err
		}
	}
	_, batch, err := b.Build(nil)
	return batch, err
}
