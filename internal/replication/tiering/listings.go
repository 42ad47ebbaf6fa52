package tiering

import (
	"slices"
	"time"
)

// Readers keep their partition's listing, and leaders a folded one. Both grow with the remote history. Dropping one costs only
// a new listing.

const (
	// listingShare limits the listings to this fraction of remote.storage.cache.bytes, in addition to the cache. By default
	// that is about 25 million segments for leaders, or 400,000 for readers.
	listingShare = 4
	// listedBytes is the approximate memory of a segment in a catalog or a chain.
	listedBytes = 80
)

// listing is a leader's catalog, or a view.
type listing struct {
	task  *task
	view  *view // Nil for a catalog.
	bytes int64
	used  time.Time
}

// trimListingsLocked drops the oldest listings until the rest fit the limit. The newest always stays, so that a partition
// with a very long history can be read. Those of running steps do not count, and the number of workers limits them.
func (m *Manager) trimListingsLocked(limit int64) {
	var all []listing
	total := int64(0)
	keep := func(l listing) {
		if l.bytes > 0 {
			all, total = append(all, l), total+l.bytes
		}
	}
	for _, t := range m.mu.tasks {
		if v := t.view.Load(); v != nil {
			keep(listing{t, v, listedBytes * int64(len(v.catalog.Segments)+len(v.chain)), v.listed})
		}
		if t.cancel == nil { // No worker has the task, and none can take it while the lock is held.
			keep(listing{t, nil, listedBytes * int64(len(t.leader.catalog.Segments)), t.leader.lastUsed})
		}
	}
	if total > limit {
		slices.SortFunc(all, func(a, b listing) int { return a.used.Compare(b.used) })
	}
	for ; total > limit && len(all) > 1; total, all = total-all[0].bytes, all[1:] {
		if l := all[0]; l.view != nil {
			l.task.view.CompareAndSwap(l.view, nil)
		} else {
			l.task.leader.dropCatalog()
		}
	}
	m.listingBytes.Store(total)
}
