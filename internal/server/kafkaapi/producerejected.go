package kafkaapi

import (
	"hash/maphash"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// rejectedBatches remembers the batches of idempotent producers that a connection got a retriable error for.
//
// The producer has usually sent further batches by then. If the cause has passed when they arrive, they leave a gap in the
// sequence. Kafka responds with OUT_OF_ORDER_SEQUENCE_NUMBER, upon which librdkafka can take a new epoch and resend records
// that are already stored. Barnabas gives such a batch the error of the one before it, whatever the cause was. A
// producer that repeats the batch without filling the gap gets Kafka's error.
type rejectedBatches struct {
	seed maphash.Seed
	// latest is keyed by a hash, because the topic may be unknown and its name long.
	latest map[uint64]rejectedBatch
}

type rejectedBatch struct {
	nextSequence int32
	epoch        int16
	code         wire.ErrorCode
}

// maxRejectedBatches exceeds the partitions that one broker leads, and bounds a connection's memory to a few hundred kB.
const maxRejectedBatches = 1 << 14

// idempotentBatch returns the unvalidated batch if it has a producer id, and otherwise nil.
func (w *requestedBatch) idempotentBatch() record.Batch {
	if b := record.Batch(w.in.Records); len(b) >= record.HeaderSize && b.Magic() == record.MagicV2 && b.ProducerID() != model.NoProducer {
		return b
	}
	return nil
}

func (r *rejectedBatches) key(w *requestedBatch, b record.Batch) uint64 {
	return maphash.Comparable(r.seed, partKey{w.topic.Name, w.topic.TopicID, w.in.Index}) + uint64(b.ProducerID())
}

// add records that a batch was rejected.
func (r *rejectedBatches) add(w *requestedBatch, code wire.ErrorCode) {
	b := w.idempotentBatch()
	if b == nil || !code.Retriable() {
		return
	}
	if r.latest == nil || len(r.latest) >= maxRejectedBatches {
		r.seed, r.latest = maphash.MakeSeed(), map[uint64]rejectedBatch{}
	}
	r.latest[r.key(w, b)] = rejectedBatch{record.AddSequence(b.LastSequence(), 1), b.ProducerEpoch(), code}
}

// takeBefore returns the error of the batch that directly precedes this one, or None, and forgets it.
func (r *rejectedBatches) takeBefore(w *requestedBatch) wire.ErrorCode {
	b := w.idempotentBatch()
	if len(r.latest) == 0 || b == nil {
		return wire.None
	}
	key := r.key(w, b)
	before := r.latest[key]
	if before.epoch != b.ProducerEpoch() || before.nextSequence != b.BaseSequence() {
		return wire.None
	}
	delete(r.latest, key)
	return before.code
}
