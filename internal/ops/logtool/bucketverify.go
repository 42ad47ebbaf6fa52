package logtool

import (
	"context"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/record"
)

// VerifyBucket is [Verify] for remote storage. It downloads the segments of each partition's current log, and also
// reports the objects that are not part of it. An error means that the store could not be read.
func VerifyBucket(ctx context.Context, b Bucket, each func(Verified) error) (VerifyTotals, error) {
	v := &verifier{onVerified: each}
	err := b.eachLog(ctx, func(l *remoteLog) error {
		r := Verified{Dir: l.name, Problems: []string{}}
		if err := l.verify(ctx, &r); err != nil {
			return err
		}
		v.total.Logs++
		return v.report(r)
	})
	return v.total, err
}

// noteDamage records err as a problem if it means damage, and returns it otherwise.
func (r *Verified) noteDamage(err error) error {
	if err == nil || !isDamage(err) {
		return err
	}
	r.Problems = append(r.Problems, err.Error())
	return nil
}

func (l *remoteLog) verify(ctx context.Context, r *Verified) error {
	lineage, err := l.Lineage(ctx)
	if err != nil { // Without the newest segment, it is unknown which of the others are part of the log.
		return r.noteDamage(err)
	}
	r.Start, r.End = lineage.History.Start, lineage.History.End
	used, next := map[catalog.Segment]bool{}, r.Start
	for _, piece := range lineage.Chain {
		if piece.From > next {
			r.Problems = append(r.Problems, fmt.Sprintf("offsets %d to %d are missing", next, piece.From-1))
		}
		if next = piece.To; used[piece.Segment] {
			continue
		}
		used[piece.Segment] = true
		r.Segments++
		if err := r.noteDamage(l.verifySegment(ctx, piece.Segment, r)); err != nil {
			return err
		}
	}
	r.Orphans = slices.Clone(l.Unknown)
	for s, keys := range l.Keys {
		if !used[s] {
			r.Orphans = append(r.Orphans, keys...)
		}
	}
	slices.Sort(r.Orphans)
	return nil
}

func (l *remoteLog) verifySegment(ctx context.Context, s catalog.Segment, r *Verified) error {
	m, err := l.Manifest(ctx, s)
	if err != nil {
		return err
	}
	end := s.Base // The first batch may begin below the base offset.
	err = l.eachBatch(ctx, m, func(pos int64, b record.Batch) error {
		if b.CRC() != b.ComputeCRC() || b.End() <= end || b.End() > s.End {
			return fmt.Errorf("%w: segment %s, byte %d: wrong checksum or offsets", remote.ErrCorrupt, m.Name, pos)
		}
		end = b.End()
		r.Batches, r.Records, r.Bytes = r.Batches+1, r.Records+int64(b.Count()), r.Bytes+int64(len(b))
		return nil
	})
	if err != nil {
		return err
	}
	if _, err := l.Aborted(ctx, m); err != nil {
		return err
	}
	snapshot, err := l.Producers(ctx, m)
	if err != nil || snapshot == nil {
		return err
	}
	if err := producerstate.New(producerstate.Options{}).Load(snapshot); err != nil {
		return fmt.Errorf("%w: the producer snapshot of segment %s: %w", remote.ErrCorrupt, m.Name, err)
	}
	return nil
}
