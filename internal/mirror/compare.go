package mirror

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Digest is a hash of a record's timestamp, key, value, headers and producer. Compaction and recompression do not change it.
type Digest struct {
	Offset model.Offset `json:"o"`
	Sum    uint64       `json:"s"`
}

// Chunk holds the digests of a range of a log, for comparison with another cluster.
type Chunk struct {
	// Digests has all records from the offset From up to Next.
	From    model.Offset `json:"from"`
	Next    model.Offset `json:"next"`
	Digests []Digest     `json:"digests"`
	// End is the log's high watermark.
	End model.Offset `json:"end"`
}

// WholeBatches returns the complete batches of a Fetch response in format 2, after verifying their checksums and order.
func WholeBatches(fetched []byte) ([]byte, error) {
	rest, end := fetched, model.Offset(0)
	for len(rest) > 0 {
		b, tail, err := record.Next(rest)
		switch {
		case errors.Is(err, record.ErrShort): // The size limit of the fetch has cut the last batch.
			return record.UpgradeAll(fetched[:len(fetched)-len(rest)])
		case err != nil:
			return nil, err
		case b.CRC() != b.ComputeCRC():
			return nil, fmt.Errorf("%w: wrong checksum at offset %d", record.ErrCorrupt, b.BaseOffset())
		case b.BaseOffset() < end || b.End() <= b.BaseOffset():
			return nil, fmt.Errorf("%w: offset %d is out of order", record.ErrCorrupt, b.BaseOffset())
		}
		rest, end = tail, b.End()
	}
	return record.UpgradeAll(fetched)
}

// Batches iterates over the result of WholeBatches.
func Batches(whole []byte) iter.Seq[record.Batch] {
	return func(yield func(record.Batch) bool) {
		for b, rest, err := record.Next(whole); err == nil && yield(b); {
			b, rest, err = record.Next(rest)
		}
	}
}

// Add extends the chunk by a batch.
func (c *Chunk) Add(b record.Batch) error {
	var content []byte
	addField := func(field []byte) {
		length := int64(len(field))
		if field == nil {
			length = -1
		}
		content = append(binary.AppendVarint(content, length), field...)
	}
	for r, err := range b.Records(0) {
		if err != nil {
			return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
		}
		if r.Offset < c.From {
			continue
		}
		content = binary.AppendVarint(binary.AppendVarint(content[:0], r.Timestamp), int64(b.ProducerID()))
		addField(r.Key)
		addField(r.Value)
		for _, h := range r.Headers {
			addField([]byte(h.Key))
			addField(h.Value)
		}
		sum := sha256.Sum256(content)
		c.Digests = append(c.Digests, Digest{r.Offset, binary.BigEndian.Uint64(sum[:])})
	}
	c.Next = max(c.Next, b.End())
	return nil
}

// Compare compares the records of two logs from one offset up to another. It returns the number of equal records, and the
// first offset at which the logs differ, or NoOffset. Each cluster compacts on its own, so in a compacted topic a record
// may be missing on either side.
func Compare(a, b []Digest, from, to model.Offset, compacted bool) (equal int, differs model.Offset) {
	for a, b = between(a, from, to), between(b, from, to); len(a)+len(b) > 0; a = a[1:] {
		if len(a) == 0 || len(b) > 0 && b[0].Offset < a[0].Offset {
			a, b = b, a
		}
		switch inBoth := len(b) > 0 && a[0].Offset == b[0].Offset; {
		case inBoth && a[0].Sum == b[0].Sum:
			equal, b = equal+1, b[1:]
		case inBoth || !compacted:
			return equal, a[0].Offset
		}
	}
	return equal, model.NoOffset
}

func between(all []Digest, from, to model.Offset) []Digest {
	byOffset := func(d Digest, o model.Offset) int { return cmp.Compare(d.Offset, o) }
	first, _ := slices.BinarySearchFunc(all, from, byOffset)
	n, _ := slices.BinarySearchFunc(all[first:], to, byOffset)
	return all[first : first+n]
}
