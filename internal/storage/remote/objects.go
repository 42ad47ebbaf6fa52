package remote

import (
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
)

// ErrCorrupt means that an object's content does not match its checksum or its name.
var ErrCorrupt = errors.New("remote: corrupt object")

// DamageError means that the store has responded, and one of a segment's objects is missing or cannot be used. Its text
// names the object.
type DamageError struct {
	Segment catalog.Segment
	err     error
	read    func(context.Context) error
}

func (e *DamageError) Error() string { return e.err.Error() }
func (e *DamageError) Unwrap() error { return e.err }

// Recheck repeats the read that has failed.
func (e *DamageError) Recheck(ctx context.Context) error { return e.read(ctx) }

// readAttempts is how often a read must fail its checksum before the object counts as damaged, rather than the transfer.
const readAttempts = 3

// readObject calls read, which reads and verifies an object of a segment, and turns its errors into a [DamageError].
func readObject[T any](ctx context.Context, s catalog.Segment, read func(context.Context) (T, error)) (value T, err error) {
	for range readAttempts {
		value, err = read(ctx)
		if errors.Is(err, objstore.ErrNotFound) {
			break
		}
		if !errors.Is(err, ErrCorrupt) && !errors.Is(err, errManifestVersion) {
			return value, err
		}
	}
	return value, &DamageError{s, err, func(ctx context.Context) error { _, err := read(ctx); return err }}
}

// get reads consecutive parts of an object with one request, and verifies each.
func (p Partition) get(ctx context.Context, s catalog.Segment, suffix string, parts ...Chunk) ([]byte, error) {
	key, first, last := p.dataKey(s, suffix), parts[0].Position, parts[len(parts)-1]
	size := last.Position + last.Size - first
	if size == 0 {
		return nil, nil
	}
	return readObject(ctx, s, func(ctx context.Context) ([]byte, error) {
		b, err := p.Store.Get(ctx, key, first, size)
		if err != nil {
			return nil, err
		}
		for _, c := range parts {
			if at := c.Position - first; at+c.Size > int64(len(b)) || checksumOf(b[at:at+c.Size]) != c.Checksum {
				return nil, fmt.Errorf("%w: %s: the %d bytes at position %d do not match the manifest", ErrCorrupt, key, c.Size, c.Position)
			}
		}
		return b, nil
	})
}

// Manifest reads a segment's manifest.
func (p Partition) Manifest(ctx context.Context, s catalog.Segment) (*Manifest, error) {
	return readObject(ctx, s, func(ctx context.Context) (*Manifest, error) {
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
	})
}

// Chunk reads the batches of m.Chunks[i].
func (p Partition) Chunk(ctx context.Context, m *Manifest, i int) ([]byte, error) {
	return p.Chunks(ctx, m, Span{i, i + 1})
}

// Chunks reads the batches of consecutive chunks with one request.
func (p Partition) Chunks(ctx context.Context, m *Manifest, s Span) ([]byte, error) {
	return p.get(ctx, m.Segment, logSuffix, m.Chunks[s.First:s.End]...)
}

// Aborted reads the aborted transactions whose markers are in a segment.
func (p Partition) Aborted(ctx context.Context, m *Manifest) ([]commitlog.AbortedTxn, error) {
	b, err := p.get(ctx, m.Segment, txnSuffix, Chunk{Checksum: m.TxnIndex})
	if err != nil {
		return nil, err
	}
	return commitlog.ParseAborted(b)
}

// Producers reads the producer snapshot at the end of a segment. It is nil if there were no producers.
func (p Partition) Producers(ctx context.Context, m *Manifest) ([]byte, error) {
	return p.get(ctx, m.Segment, snapshotSuffix, Chunk{Checksum: m.Snapshot})
}
