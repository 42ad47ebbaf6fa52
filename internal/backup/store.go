package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/model"
)

// ErrNone means that a series has no backup.
var ErrNone = errors.New("no backup")

// keep is how many backups of a series each cluster keeps. The older ones stand in for a corrupt one.
const keep = 3

// root is the prefix of all keys of backups.
const root = "backups/"

// Series names the successive backups of one thing.
type Series string

// Metadata is the series of the cluster metadata.
const Metadata Series = "metadata"

// SeriesOf returns the series of a partition of a state topic.
func SeriesOf(p model.Partition) Series { return Series(p.Topic + "-" + strconv.Itoa(int(p.Index))) }

// DefaultsOf returns the series of a broker's retention defaults.
func DefaultsOf(id model.NodeID) Series { return Series("defaults/" + strconv.Itoa(int(id))) }

// Prefix returns the prefix of the series' keys. It is outside the versioned layout, so that every release finds the
// newest backup, and can say so if it cannot read it.
func (s Series) Prefix() string { return root + string(s) + "/" }

// Position orders the backups of a series without a clock. A deposed leader has an older metadata offset than its
// successor, so its late upload never counts as the newest.
type Position struct {
	// Generation is that of the cluster's ownership of the store.
	Generation int64
	// Metadata is the end of the writer's metadata image, and Log the partition's high watermark.
	Metadata, Log model.Offset
}

var objectName = regexp.MustCompile(`^\d{10}_\d{20}_\d{20}_[A-Z2-7]+$`)

// Generation returns the generation of the cluster that wrote a backup that [Newest] has returned.
func (b *Backup) Generation() int64 { return keyField(b.Key, 0) }

// MetadataEnd returns [Position.Metadata] of a backup that [Newest] has returned.
func (b *Backup) MetadataEnd() model.Offset { return model.Offset(keyField(b.Key, 1)) }

func keyField(key string, i int) int64 {
	fields := strings.Split(path.Base(key), "_")
	n, _ := strconv.ParseInt(fields[i], 10, 64) // The key matches objectName.
	return n
}

// Listing is the known keys of a series. It is not safe for concurrent use.
type Listing struct {
	Store  objstore.Store
	Series Series
	keys   []string // The oldest backup first.
}

// Refresh lists the series. In a versioned bucket, every deleted backup has left a delete marker that a listing has to pass,
// so it begins at the oldest known backup of the newest generation.
func (l *Listing) Refresh(ctx context.Context) error {
	after := ""
	if len(l.keys) > 0 {
		oldest := l.keysOf(keyField(l.Last(), 0))[0]
		after = oldest[:strings.LastIndexByte(oldest, '_')]
	}
	keys, err := listBackups(ctx, l.Store, l.Series.Prefix(), after)
	if err == nil && len(keys) == 0 && after != "" {
		keys, err = listBackups(ctx, l.Store, l.Series.Prefix(), "")
	}
	if err == nil {
		l.keys = keys
	}
	return err
}

func listBackups(ctx context.Context, store objstore.Store, prefix, after string) (keys []string, err error) {
	objects, err := objstore.ListAll(ctx, store, prefix, after)
	for _, o := range objects {
		if objectName.MatchString(path.Base(o.Key)) {
			keys = append(keys, o.Key)
		}
	}
	return keys, err
}

func (l *Listing) keysOf(generation int64) []string {
	return slices.DeleteFunc(slices.Clone(l.keys), func(key string) bool { return keyField(key, 0) != generation })
}

// Last returns the key of the newest backup, or "".
func (l *Listing) Last() string {
	if len(l.keys) == 0 {
		return ""
	}
	return l.keys[len(l.keys)-1]
}

// Put stores a backup under a new key, and deletes the older ones of its generation but for a few. Those of earlier
// generations stay, because they may hold secrets that a restore has left out. The backup is signed unless k
// is nil. The caller has refreshed the listing.
func (l *Listing) Put(ctx context.Context, at Position, b *Backup, k *Key) error {
	writer := fmt.Sprintf("%s%010d_%020d_", l.Series.Prefix(), at.Generation, int64(at.Metadata))
	if strings.HasPrefix(l.Last(), writer) { // The content can change at one position, as the log start offset does.
		at.Log = max(at.Log, model.Offset(keyField(l.Last(), 2)+1))
	}
	b.Key = fmt.Sprintf("%s%020d_%s", writer, int64(at.Log), rand.Text())
	object, err := b.encode(k)
	if err != nil {
		return err
	}
	if err := l.Store.Put(ctx, b.Key, objstore.Bytes(object)); err != nil {
		return err
	}
	l.keys = append(l.keys, b.Key)
	slices.Sort(l.keys)
	own := l.keysOf(at.Generation)
	for _, old := range own[:max(0, len(own)-keep)] {
		if err := l.Store.Delete(ctx, old); err != nil {
			return err
		}
		l.keys = slices.DeleteFunc(l.keys, func(key string) bool { return key == old })
	}
	return nil
}

// Newest returns the newest intact backup of a series, and the keys of the corrupt ones that are newer. It fails with
// ErrNone, with ErrCorrupt if none is intact, and with ErrVersion.
func Newest(ctx context.Context, store objstore.Store, s Series) (b *Backup, corrupt []string, err error) {
	return (&Listing{Store: store, Series: s}).Newest(ctx)
}

// NewestOf is [Newest] for the backups that one cluster has written.
func NewestOf(ctx context.Context, store objstore.Store, s Series, clusterID string) (*Backup, error) {
	keys, err := listBackups(ctx, store, s.Prefix(), "")
	for err == nil {
		var b *Backup
		if b, _, err = newestIn(ctx, store, keys); err != nil || b.ClusterID == clusterID {
			return b, err
		}
		keys = keys[:slices.Index(keys, b.Key)]
	}
	return nil, err
}

// KeysOfGenerations returns the keys of the backups, in any series, whose generation is accepted.
func KeysOfGenerations(ctx context.Context, store objstore.Store, accept func(int64) bool) ([]string, error) {
	keys, err := listBackups(ctx, store, root, "")
	return slices.DeleteFunc(keys, func(key string) bool { return !accept(keyField(key, 0)) }), err
}

// Newest refreshes the listing, and is otherwise like the function [Newest].
func (l *Listing) Newest(ctx context.Context) (b *Backup, corrupt []string, err error) {
	if err := l.Refresh(ctx); err != nil {
		return nil, nil, err
	}
	return newestIn(ctx, l.Store, l.keys)
}

func newestIn(ctx context.Context, store objstore.Store, keys []string) (b *Backup, corrupt []string, err error) {
	failure := ErrNone
	for _, key := range slices.Backward(keys) {
		object, err := store.Get(ctx, key, 0, maxBytes)
		if err != nil {
			return nil, nil, err
		}
		if b, err = Decode(object); err == nil && b.Key != key {
			err = fmt.Errorf("%w: it was stored under another key", ErrCorrupt)
		}
		if err == nil {
			return b, corrupt, nil
		}
		if failure = fmt.Errorf("%s: %w", key, err); !errors.Is(err, ErrCorrupt) {
			break
		}
		corrupt = append(corrupt, key)
	}
	return nil, corrupt, failure
}
