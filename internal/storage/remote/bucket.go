// Package remote reads and writes the objects of tiered storage, as docs/formats/remote-storage.md specifies them. It
// knows the layout and verifies checksums. It does not know replicas or settings: its callers decide what to upload and
// what to delete, with the help of package catalog.
package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// ErrCorrupt means that an object's content does not match its checksum or its name.
var ErrCorrupt = errors.New("remote: corrupt object")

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
	var all []Partition
	for after := ""; ; {
		page, err := store.List(ctx, topicsPrefix, after)
		if err != nil {
			return nil, err
		}
		for _, o := range page {
			after = o.Key
			if p, ok := partitionOf(store, o.Key); ok && (len(all) == 0 || all[len(all)-1].Prefix() != p.Prefix()) {
				all = append(all, p)
			}
		}
		if len(page) < objstore.PageSize {
			return all, nil
		}
		if len(all) > 0 { // Skip the rest of the last partition, whose subdirectories sort below "~".
			after = max(after, all[len(all)-1].Prefix()+"~")
		}
	}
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

// List returns the start markers, and the segments that have a manifest and end above an offset.
func (p Partition) List(ctx context.Context, above model.Offset) (c catalog.Catalog, err error) {
	prefix := p.Prefix() + indexDir
	objects, err := objstore.ListAll(ctx, p.Store, prefix, prefix+catalog.NameBelow(above))
	for _, o := range objects {
		name, isManifest := strings.CutSuffix(strings.TrimPrefix(o.Key, prefix), manifestSuffix)
		if s, ok := catalog.ParseSegment(name); ok && isManifest {
			c.Segments = append(c.Segments, s)
		} else if m, ok := catalog.ParseStartMarker(name); ok {
			c.Starts = append(c.Starts, m)
		}
	}
	return c, err
}

// ListComplete is like [Partition.List], but leaves out the segments whose batches have been deleted.
func (p Partition) ListComplete(ctx context.Context, above model.Offset) (catalog.Catalog, error) {
	c, err := p.List(ctx, above)
	if err != nil || len(c.Segments) == 0 {
		return c, err
	}
	prefix := p.Prefix() + dataDir
	objects, err := objstore.ListAll(ctx, p.Store, prefix, prefix+catalog.NameBelow(above))
	exists := make(map[string]bool, len(objects))
	for _, o := range objects {
		exists[o.Key] = true
	}
	c.Segments = slices.DeleteFunc(c.Segments, func(s catalog.Segment) bool { return !exists[p.dataKey(s, logSuffix)] })
	return c, err
}

// Resolve reads the manifests that are needed to compare c with h, and returns the completed catalog.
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
		case err != nil:
			return c, err
		default:
			found.Histories[s] = m.History()
		}
	}
	return c.With(found).Without(deleted), nil
}

// get reads an object or a range of it, and verifies it.
func (p Partition) get(ctx context.Context, key string, position int64, want Checksum) ([]byte, error) {
	if want.Size == 0 {
		return nil, nil
	}
	b, err := p.Store.Get(ctx, key, position, want.Size)
	if err != nil {
		return nil, err
	}
	if checksumOf(b) != want {
		return nil, fmt.Errorf("%w: %s: the %d bytes at position %d do not match the manifest", ErrCorrupt, key, want.Size, position)
	}
	return b, nil
}

// Manifest reads a segment's manifest.
func (p Partition) Manifest(ctx context.Context, s catalog.Segment) (*Manifest, error) {
	b, err := p.Store.Get(ctx, p.manifestKey(s), 0, usualManifest)
	if err == nil && len(b) == usualManifest {
		b, err = p.Store.Get(ctx, p.manifestKey(s), 0, maxManifest)
	}
	if err != nil {
		return nil, err
	}
	m, err := ParseManifest(b)
	if err == nil && m.Segment != s {
		err = fmt.Errorf("%w: it describes the segment %s", ErrCorrupt, m.Name)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.manifestKey(s), err)
	}
	return m, nil
}

// Chunk reads the batches of m.Chunks[i].
func (p Partition) Chunk(ctx context.Context, m *Manifest, i int) ([]byte, error) {
	return p.get(ctx, p.dataKey(m.Segment, logSuffix), m.Chunks[i].Position, m.Chunks[i].Checksum)
}

// Aborted reads the aborted transactions whose markers are in a segment.
func (p Partition) Aborted(ctx context.Context, m *Manifest) ([]commitlog.AbortedTxn, error) {
	b, err := p.get(ctx, p.dataKey(m.Segment, txnSuffix), 0, m.TxnIndex)
	if err != nil {
		return nil, err
	}
	return commitlog.ParseAborted(b)
}

// Producers reads the producer snapshot at the end of a segment. It is nil if there were no producers.
func (p Partition) Producers(ctx context.Context, m *Manifest) ([]byte, error) {
	return p.get(ctx, p.dataKey(m.Segment, snapshotSuffix), 0, m.Snapshot)
}

// Inventory is every object of a partition.
type Inventory struct {
	// Catalog lists the start markers and the complete segments.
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
	// Manifests sort before batches and are written after them, so a listing never shows a manifest without its batches
	// unless they were deleted.
	objects, err := objstore.ListAll(ctx, p.Store, p.Prefix(), "")
	v := Inventory{Keys: map[catalog.Segment][]string{}}
	var segments []catalog.Segment
	for _, o := range objects {
		file := o.Key[strings.LastIndexByte(o.Key, '/')+1:]
		name, _, _ := strings.Cut(file, ".")
		if m, ok := catalog.ParseStartMarker(file); ok {
			v.Catalog.Starts = append(v.Catalog.Starts, m)
		} else if s, ok := catalog.ParseSegment(name); !ok {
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
