package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// A mirror writes two kinds of batches of its own: the control record of a promotion, and an empty batch in place of
// offsets that the source has deleted. kafka-go and kafka-python 2.0.2 return the first as a message, and mishandle a
// response that has only an empty batch. So they must get neither.
//
// The other clients must get both. Kafka Streams and Connect read until their position is the end offset, and only a
// batch can move it there.

// mishandlesMirrorBatches recognizes such a client by what it lacks. The Java client has used sessions since Kafka 1.1.
func mishandlesMirrorBatches(version int16, q *wire.FetchRequest) bool {
	return version < fetchInSessions || version < firstFetchWithRack && q.SessionEpoch == finalEpoch
}

// readWithoutMirrorBatches is [fetchOp.read] for such a client. Its fetch waits if nothing else follows those batches.
func (f *fetchOp) readWithoutMirrorBatches(p *fetchPart, want partition.ReadRequest) {
	for {
		if f.read(p, want); p.err != nil || !mayHaveMirrorBatches(p, want.From) {
			return
		}
		whole := p.read.View
		if !hasMirrorBatch(whole) {
			return
		}
		p.read.View, p.err = withoutMirrorBatches(whole)
		if whole.Close(); p.err != nil || p.read.View.Size() > 0 {
			return
		}
		want.From, p.aborted = whole.End(), nil
	}
}

// mayHaveMirrorBatches spares ordinary partitions the search. A restore from a bucket forgets that a topic was mirrored, but
// leaves a gap in the leader epochs after the restored records.
func mayHaveMirrorBatches(p *fetchPart, from model.Offset) bool {
	if p.partition.Config().Mirror.Mode != config.NeverMirrored {
		return true
	}
	current := p.read.State.Epoch
	if current < remote.TakeoverEpochGap || p.read.View.Size() == 0 {
		return false
	}
	epoch, err := p.partition.Log().EpochAt(from)
	return err != nil || epoch <= current-remote.TakeoverEpochGap
}

func isMirrorBatch(header record.Batch) bool {
	return header.ProducerID() == model.NoProducer && (header.IsControl() || header.Count() == 0)
}

// hasMirrorBatch reads only the pages that have batch headers. It leaves errors to the code that sends the view.
func hasMirrorBatch(v commitlog.View) bool {
	if v.Size() == 0 {
		return false
	}
	page := make([]byte, 4096)
	for at := 0; at < v.Size(); {
		n, _ := v.ReadAt(page, int64(at))
		if n < record.HeaderSize {
			return false
		}
		for end, rest := at+n, page[:n]; len(rest) >= record.HeaderSize; rest = page[min(n, n-(end-at)):n] {
			size, err := record.Size(rest)
			if err != nil || record.IsOld(rest) { // A mirror converts old formats.
				return false
			}
			if isMirrorBatch(rest) {
				return true
			}
			at += size
		}
	}
	return false
}

func withoutMirrorBatches(v commitlog.View) (commitlog.View, error) {
	rest, err := v.Bytes(nil)
	kept := rest[:0]
	for err == nil && len(rest) > 0 {
		var b record.Batch
		if b, rest, err = record.Next(rest); err == nil && !isMirrorBatch(b) {
			kept = append(kept, b...)
		}
	}
	if err != nil || len(kept) == 0 {
		return commitlog.View{}, err
	}
	return commitlog.MemoryView(kept, v.From(), v.End()), nil
}
