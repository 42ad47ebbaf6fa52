package remote

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/model"
)

// IndexKeysFrom returns the keys of the manifests and markers that leaders of an epoch or a later one have written. Without
// those objects, the partition's records are what they were before that epoch, unless some have been deleted since.
// deletedBelow is the highest start marker among them, or 0.
func (p Partition) IndexKeysFrom(ctx context.Context, epoch model.Epoch) (keys []string, deletedBelow model.Offset, err error) {
	c, err := p.List(ctx, 0)
	for _, s := range c.Segments {
		if s.Writer >= epoch {
			keys = append(keys, p.manifestKey(s))
		}
	}
	for _, m := range c.Starts {
		if m.Writer >= epoch {
			keys, deletedBelow = append(keys, p.Prefix()+indexDir+m.Name()), max(deletedBelow, m.Offset)
		}
	}
	for _, m := range c.Aside {
		if m.Writer >= epoch {
			keys = append(keys, p.Prefix()+indexDir+m.Name())
		}
	}
	return keys, deletedBelow, err
}

// Owners returns the cluster id of each generation's owner.
func Owners(ctx context.Context, store objstore.Store) (map[int64]string, error) {
	o, err := listOwnership(ctx, store, "")
	return o.owners, err
}
