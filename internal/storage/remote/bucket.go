// Package remote reads and writes the objects of tiered storage, as docs/internals/formats/remote-storage.md specifies them. It
// knows the layout and verifies checksums. It does not know replicas or settings: its callers decide what to upload and
// what to delete, with the help of package catalog.
package remote

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// The parts of keys. The first element is the version of the layout.
const (
	topicsPrefix = "v1/topics/"
	indexDir     = "index/"
	dataDir      = "segments/"

	manifestSuffix = ".json"
	logSuffix      = ".log"
	txnSuffix      = ".txnindex"
	snapshotSuffix = ".snapshot"
)

// Partition is the objects of one partition in a store.
type Partition struct {
	Store objstore.Store
	// StorageID names the topic in the store. A topic gets a new one each time tiering is enabled for it.
	StorageID model.UUID
	Index     int32
}

// TopicPrefix returns the prefix of all keys of a topic.
func TopicPrefix(storageID model.UUID) string { return topicsPrefix + storageID.String() + "/" }

// Prefix returns the prefix of all keys of the partition.
func (p Partition) Prefix() string {
	return TopicPrefix(p.StorageID) + strconv.Itoa(int(p.Index)) + "/"
}

func (p Partition) manifestKey(s catalog.Segment) string {
	return p.Prefix() + indexDir + s.Name() + manifestSuffix
}

func (p Partition) dataKey(s catalog.Segment, suffix string) string {
	return p.Prefix() + dataDir + s.Name() + suffix
}

// Partitions lists the whole store and returns the partitions that have objects.
func Partitions(ctx context.Context, store objstore.Store) ([]Partition, error) {
	return objstore.Fold(ctx, store, topicsPrefix, "", func(all []Partition, objects []objstore.Object) ([]Partition, string) {
		for _, o := range objects {
			if p, ok := partitionOf(store, o.Key); ok && (len(all) == 0 || all[len(all)-1].Prefix() != p.Prefix()) {
				all = append(all, p)
			}
		}
		if len(all) == 0 {
			return nil, ""
		}
		return all, all[len(all)-1].Prefix() + "~" // Skip the rest of the last partition, whose subdirectories sort below "~".
	})
}

func partitionOf(store objstore.Store, key string) (p Partition, ok bool) {
	id, rest, _ := strings.Cut(strings.TrimPrefix(key, topicsPrefix), "/")
	index, _, _ := strings.Cut(rest, "/")
	// An element that does not parse fails the comparison below.
	storageID, _ := model.ParseUUID(id)
	n, _ := strconv.ParseInt(index, 10, 32)
	p = Partition{store, storageID, int32(n)}
	return p, strings.HasPrefix(key, p.Prefix())
}

// List returns the markers, and the segments that have a manifest and end above an offset.
func (p Partition) List(ctx context.Context, above model.Offset) (c catalog.Catalog, err error) {
	prefix := p.Prefix() + indexDir
	objects, err := objstore.ListAll(ctx, p.Store, prefix, prefix+catalog.NameBelow(above))
	for _, o := range objects {
		name, isManifest := strings.CutSuffix(strings.TrimPrefix(o.Key, prefix), manifestSuffix)
		if s, ok := catalog.ParseSegment(name); ok && isManifest {
			c.Segments = append(c.Segments, s)
		} else {
			addMarker(&c, name)
		}
	}
	return c, err
}

// addMarker adds the marker with a name to c. It reports false if the name is not that of a marker.
func addMarker(c *catalog.Catalog, name string) bool {
	if m, ok := catalog.ParseStartMarker(name); ok {
		c.Starts = append(c.Starts, m)
		return true
	}
	m, ok := catalog.ParseAsideMarker(name)
	if ok {
		c.Aside = append(c.Aside, m)
	}
	return ok
}

// Resolve reads the manifests that are needed to compare c with h, and returns the completed catalog. A segment with a
// corrupt manifest stays unresolved, so it is neither read nor deleted.
func (p Partition) Resolve(ctx context.Context, c catalog.Catalog, h catalog.History) (catalog.Catalog, error) {
	unresolved := c.Unresolved(h)
	if len(unresolved) == 0 {
		return c, nil
	}
	found, deleted := catalog.Catalog{Histories: map[catalog.Segment]catalog.History{}}, catalog.Catalog{}
	for _, s := range unresolved {
		switch m, err := p.Manifest(ctx, s); {
		case errors.Is(err, objstore.ErrNotFound):
			deleted.Segments = append(deleted.Segments, s)
		case errors.As(err, new(*DamageError)):
		case err != nil:
			return c, err
		default:
			found.Histories[s] = m.History()
		}
	}
	return c.With(found).Without(deleted), nil
}

// Inventory is every object of a partition.
type Inventory struct {
	// Catalog lists the markers and the complete segments.
	Catalog catalog.Catalog
	// Incomplete are the segments that lack their manifest or their batches. Some may be uploads in progress.
	Incomplete []catalog.Segment
	// Keys holds the keys of each segment's objects, the manifest first.
	Keys map[catalog.Segment][]string
	// Unknown are the keys that the layout does not explain.
	Unknown []string
}

// Inventory lists all objects of the partition.
func (p Partition) Inventory(ctx context.Context) (Inventory, error) {
	// Manifests sort before batches and are written after them, so a sorted server never shows a manifest without its batches
	// unless they were deleted. An unsorted one may, for an upload during the listing, which is then incomplete like any other.
	objects, err := objstore.ListAll(ctx, p.Store, p.Prefix(), "")
	v := Inventory{Keys: map[catalog.Segment][]string{}}
	var segments []catalog.Segment
	for _, o := range objects {
		file := o.Key[strings.LastIndexByte(o.Key, '/')+1:]
		name, _, _ := strings.Cut(file, ".")
		if addMarker(&v.Catalog, file) {
			continue
		}
		if s, ok := catalog.ParseSegment(name); !ok {
			v.Unknown = append(v.Unknown, o.Key)
		} else if v.Keys[s] = append(v.Keys[s], o.Key); len(v.Keys[s]) == 1 {
			segments = append(segments, s)
		}
	}
	for _, s := range segments {
		if slices.Contains(v.Keys[s], p.manifestKey(s)) && slices.Contains(v.Keys[s], p.dataKey(s, logSuffix)) {
			v.Catalog.Segments = append(v.Catalog.Segments, s)
		} else {
			v.Incomplete = append(v.Incomplete, s)
		}
	}
	return v, err
}
