package remote

import (
	"context"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
)

// Verifier checks that uploaded segments can be read back. It is safe for concurrent use.
type Verifier struct {
	// downloads holds a token for each request for batches, which limits their memory to 40 MiB for all callers.
	downloads chan struct{}
}

// NewVerifier returns a Verifier.
func NewVerifier() *Verifier { return &Verifier{make(chan struct{}, maxParallel)} }

// Verify reads the objects that hold a piece, and fails with a [DamageError] if one is missing or corrupt. Unless
// readBatches is set, it checks only the length of the batches.
func (v *Verifier) Verify(ctx context.Context, p Partition, piece catalog.Piece, readBatches bool) error {
	m, err := p.Manifest(ctx, piece.Segment)
	if err != nil {
		return err
	}
	requests := []func() error{
		func() error { _, err := p.Aborted(ctx, m); return err },
		func() error { _, err := p.Producers(ctx, m); return err },
	}
	if !readBatches {
		return inParallel(append(requests, func() error { return p.checkLength(ctx, m.Segment) }))
	}
	for i := m.ChunkAt(piece.From); i < len(m.Chunks) && m.ChunkBase(i) < piece.To; i = m.RunOf(i).End {
		requests = append(requests, func() error { return v.download(ctx, p, m, Span{i, m.RunOf(i).End}) })
	}
	return inParallel(requests)
}

func (v *Verifier) download(ctx context.Context, p Partition, m *Manifest, s Span) error {
	select {
	case v.downloads <- struct{}{}:
		defer func() { <-v.downloads }()
	case <-ctx.Done():
		return ctx.Err()
	}
	_, err := p.Chunks(ctx, m, s)
	return err
}

// checkLength reads the last byte of a segment's batches.
func (p Partition) checkLength(ctx context.Context, s catalog.Segment) error {
	if s.Size == 0 {
		return nil
	}
	key := p.dataKey(s, logSuffix)
	_, err := readObject(ctx, s, func(ctx context.Context) ([]byte, error) {
		b, err := p.Store.Get(ctx, key, s.Size-1, 1)
		if err == nil && len(b) == 0 {
			err = fmt.Errorf("%w: %s is shorter than %d bytes", ErrCorrupt, key, s.Size)
		}
		return b, err
	})
	return err
}
