package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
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
func (s Series) Prefix() string { return "backups/" + string(s) + "/" }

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
func (b *Backup) Generation() int64 { return b.keyField(0) }

// MetadataEnd returns [Position.Metadata] of a backup that [Newest] has returned.
func (b *Backup) MetadataEnd() model.Offset { return model.Offset(b.keyField(1)) }

func (b *Backup) keyField(i int) int64 {
	fields := strings.Split(b.Key[strings.LastIndexByte(b.Key, '/')+1:], "_")
	n, _ := strconv.ParseInt(fields[i], 10, 64) // The key matches objectName.
	return n
}

// keys lists a series, the oldest backup first.
func (s Series) keys(ctx context.Context, store objstore.Store) (keys []string, err error) {
	objects, err := objstore.ListAll(ctx, store, s.Prefix(), "")
	for _, o := range objects {
		if objectName.MatchString(strings.TrimPrefix(o.Key, s.Prefix())) {
			keys = append(keys, o.Key)
		}
	}
	return keys, err
}

// Put stores a backup under a new key, and deletes the older ones of its generation but for a few. Those of earlier
// generations stay, because they may hold secrets that a restore has left out. The backup is signed unless k
// is nil.
func Put(ctx context.Context, store objstore.Store, s Series, at Position, b *Backup, k *Key) error {
	generation := fmt.Sprintf("%s%010d_", s.Prefix(), at.Generation)
	b.Key = fmt.Sprintf("%s%020d_%020d_%s", generation, int64(at.Metadata), int64(at.Log), rand.Text())
	object, err := b.encode(k)
	if err != nil {
		return err
	}
	if err := store.Put(ctx, b.Key, objstore.Bytes(object)); err != nil {
		return err
	}
	keys, err := s.keys(ctx, store)
	if err != nil {
		return err
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return !strings.HasPrefix(key, generation) })
	for _, key := range keys[:max(0, len(keys)-keep)] {
		if err := store.Delete(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// Newest returns the newest intact backup of a series, and the keys of the corrupt ones that are newer. It fails with
// ErrNone, with ErrCorrupt if none is intact, and with ErrVersion.
func Newest(ctx context.Context, store objstore.Store, s Series) (b *Backup, corrupt []string, err error) {
	keys, err := s.keys(ctx, store)
	if err != nil {
		return nil, nil, err
	}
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
