package remote

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// TakeoverEpochGap is how far above [Lineage.HighestWriter] a new cluster must start a partition's leader epochs. The
// previous cluster may have used later epochs without uploading, and an epoch must never be used twice.
const TakeoverEpochGap = 1 << 20

// Lineage is the most recent history of a partition, as far as the store alone shows it.
type Lineage struct {
	// History is empty, with equal Start and End, if all records have been deleted or none was uploaded.
	History catalog.History
	// Chain has a gap only if objects have been lost.
	Chain catalog.Chain
	// Newest is the manifest of the last segment, or nil if History is empty.
	Newest *Manifest
	// Producers is the producer snapshot at History.End, or nil. Its open transactions have lost their markers.
	Producers []byte
	// HighestWriter is the highest leader epoch that has written an object, or model.NoEpoch.
	HighestWriter model.Epoch
}

// Lineage finds the partition's most recent history.
func (p Partition) Lineage(ctx context.Context) (Lineage, error) {
	v, err := p.Inventory(ctx)
	if err != nil {
		return Lineage{}, err
	}
	highest := v.Catalog.With(catalog.Catalog{Segments: v.Incomplete}).HighestWriter()
	for c := v.Catalog; ; {
		l, err := p.lineageOf(ctx, c)
		newest, _ := c.Newest()
		if l.HighestWriter = highest; !errors.Is(err, objstore.ErrNotFound) {
			return l, err
		}
		// A cleanup was deleting this segment, which it does only if others replace it.
		c = c.Without(catalog.Catalog{Segments: []catalog.Segment{newest}})
	}
}

func (p Partition) lineageOf(ctx context.Context, c catalog.Catalog) (l Lineage, err error) {
	if s, ok := c.Newest(); ok {
		if l.Newest, err = p.Manifest(ctx, s); err != nil {
			return l, err
		}
		l.History = l.Newest.History()
	}
	l.History.Start = max(l.History.Start, c.Start(l.History))
	if start := l.History.Start; start >= l.History.End {
		return Lineage{History: catalog.History{Start: start, End: start}}, nil
	}
	if l.Producers, err = p.Producers(ctx, l.Newest); err != nil {
		return l, err
	}
	if c, err = p.Resolve(ctx, c, l.History); err != nil {
		return l, err
	}
	l.Chain = c.Chain(l.History)
	return l, nil
}
