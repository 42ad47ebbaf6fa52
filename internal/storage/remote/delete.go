package remote

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// Delete deletes the segments and start markers of c. A segment's manifest goes first, so that no reader finds a
// manifest without its data.
func (p Partition) Delete(ctx context.Context, c catalog.Catalog) error {
	var groups [][]string
	for _, s := range c.Segments {
		keys := []string{p.manifestKey(s), p.dataKey(s, logSuffix), p.dataKey(s, snapshotSuffix)}
		if s.AbortedFrom != model.NoOffset {
			keys = append(keys, p.dataKey(s, txnSuffix))
		}
		groups = append(groups, keys)
	}
	for _, m := range c.Starts {
		groups = append(groups, []string{p.Prefix() + indexDir + m.Name()})
	}
	return deleteGroups(ctx, p.Store, groups)
}

// DeleteListed deletes the objects that an inventory found for some of its segments.
func (p Partition) DeleteListed(ctx context.Context, v Inventory, segments []catalog.Segment) error {
	var groups [][]string
	for _, s := range segments {
		groups = append(groups, v.Keys[s])
	}
	return deleteGroups(ctx, p.Store, groups)
}

// deleteGroups deletes several groups at a time, and the keys of each group in order.
func deleteGroups(ctx context.Context, store objstore.Store, groups [][]string) error {
	requests := make([]func() error, len(groups))
	for i, keys := range groups {
		requests[i] = func() error {
			for _, key := range keys {
				if err := store.Delete(ctx, key); err != nil {
					return err
				}
			}
			return nil
		}
	}
	return inParallel(requests)
}

// DeleteTopicPage deletes up to one page of a topic's objects, and returns how many it found.
func DeleteTopicPage(ctx context.Context, store objstore.Store, storageID model.UUID) (int, error) {
	page, err := store.List(ctx, TopicPrefix(storageID), "")
	if err != nil {
		return 0, err
	}
	groups := make([][]string, len(page))
	for i, o := range page {
		groups[i] = []string{o.Key}
	}
	return len(page), deleteGroups(ctx, store, groups)
}
