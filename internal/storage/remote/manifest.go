package remote

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"sort"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

const (
	manifestVersion = 1
	// maxManifest limits how much of a manifest is read. It allows for a million leader epochs.
	maxManifest = 64 << 20
	// usualManifest is the limit of the first request for a manifest. A request's timeout grows with its limit, so one
	// with maxManifest would hang for minutes on a dead connection.
	usualManifest = 256 << 10
	// maxObject is the largest segment, transaction index or snapshot.
	maxObject = 1<<31 - 1
)

var errManifestVersion = errors.New("remote: unsupported manifest version")

// Manifest describes a segment. It is written after the segment's other objects, so its existence completes the
// upload.
type Manifest struct {
	// Segment is Name, parsed.
	Segment catalog.Segment `json:"-"`
	Name    string          `json:"name"`

	Topic     string `json:"topic"`
	TopicID   string `json:"topicId"`
	Partition int32  `json:"partition"`
	// UploadedAt is in Unix milliseconds.
	UploadedAt int64 `json:"uploadedAt"`
	// LogStart is the log start offset at the time of the upload. Epochs lists the leader epochs from there to the end of
	// the segment.
	LogStart model.Offset `json:"logStartOffset"`
	Epochs   []Epoch      `json:"leaderEpochs"`
	// Chunks is the offset index, the time index and the checksums of the batches.
	Chunks []Chunk `json:"chunks"`
	// TxnIndex and Snapshot have size 0 if the object does not exist.
	TxnIndex Checksum `json:"txnIndex"`
	Snapshot Checksum `json:"producerSnapshot"`
}

// Epoch is the start of a leader epoch.
type Epoch struct {
	Epoch model.Epoch  `json:"epoch"`
	Start model.Offset `json:"startOffset"`
}

// Chunk is a sequence of whole batches, and the least that is read of a segment.
type Chunk struct {
	Position int64 `json:"position"`
	Checksum
	// End is the offset after the last batch.
	End          model.Offset `json:"endOffset"`
	MaxTimestamp int64        `json:"maxTimestamp"`
}

// Checksum identifies a sequence of bytes.
type Checksum struct {
	Size   int64  `json:"size"`
	CRC32C uint32 `json:"crc32c"`
}

func checksumOf(b []byte) Checksum {
	return Checksum{int64(len(b)), crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))}
}

// envelope is the outer object of a manifest. The checksum covers the bytes of the inner one as they are stored.
type envelope struct {
	Version int             `json:"version"`
	CRC32C  uint32          `json:"crc32c"`
	Segment json.RawMessage `json:"segment"`
}

// History returns the history of the log up to the end of the segment.
func (m *Manifest) History() catalog.History {
	h := catalog.History{Start: m.LogStart, End: m.Segment.End}
	for _, e := range m.Epochs {
		h.Epochs = append(h.Epochs, commitlog.EpochStart(e))
	}
	return h
}

// ChunkAt returns the index of the first chunk that ends above an offset, or len(m.Chunks).
func (m *Manifest) ChunkAt(o model.Offset) int {
	return sort.Search(len(m.Chunks), func(i int) bool { return m.Chunks[i].End > o })
}

// ChunkBase returns the offset at which chunk i begins.
func (m *Manifest) ChunkBase(i int) model.Offset {
	if i == 0 {
		return m.Segment.Base
	}
	return m.Chunks[i-1].End
}

// Span is the chunks [First, End) of a segment.
type Span struct{ First, End int }

// Bytes returns the size of a span.
func (m *Manifest) Bytes(s Span) int64 {
	last := m.Chunks[s.End-1]
	return last.Position + last.Size - m.Chunks[s.First].Position
}

// RunOf returns the run of chunk i: the chunks that a sequential reader loads together with it. Runs do not overlap, and
// one of several chunks has at most RunBytes.
func (m *Manifest) RunOf(i int) Span {
	const chunks = RunBytes / ChunkBytes
	if run := (Span{i - i%chunks, min(i-i%chunks+chunks, len(m.Chunks))}); m.Bytes(run) <= RunBytes {
		return run
	}
	return Span{i, i + 1}
}

func (m *Manifest) encode() ([]byte, error) {
	inner, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	return json.Marshal(envelope{manifestVersion, checksumOf(inner).CRC32C, inner})
}

// ParseManifest decodes and validates a manifest. It fails with ErrCorrupt, unless the version is unsupported.
func ParseManifest(b []byte) (*Manifest, error) {
	var e envelope
	if err := json.Unmarshal(b, &e); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if e.Version != manifestVersion {
		return nil, fmt.Errorf("%w %d", errManifestVersion, e.Version)
	}
	if checksumOf(e.Segment).CRC32C != e.CRC32C {
		return nil, fmt.Errorf("%w: wrong checksum", ErrCorrupt)
	}
	m := new(Manifest)
	if err := json.Unmarshal(e.Segment, m); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	var ok bool
	if m.Segment, ok = catalog.ParseSegment(m.Name); !ok || !m.isConsistent() {
		return nil, fmt.Errorf("%w: the manifest contradicts itself", ErrCorrupt)
	}
	return m, nil
}

func (m *Manifest) isConsistent() bool {
	for i, e := range m.Epochs {
		if e.Epoch < 0 || e.Start < 0 || i > 0 && (e.Epoch <= m.Epochs[i-1].Epoch || e.Start <= m.Epochs[i-1].Start) {
			return false
		}
	}
	isSize := func(n int64) bool { return n >= 0 && n <= maxObject }
	s, position, end := m.Segment, int64(0), m.Segment.Base
	for _, c := range m.Chunks {
		if c.Position != position || !isSize(c.Size) || c.End <= end {
			return false
		}
		position, end = position+c.Size, c.End
	}
	return position == s.Size && end <= s.End && isSize(m.TxnIndex.Size) && isSize(m.Snapshot.Size) &&
		m.LogStart >= 0 && m.LogStart <= s.Base && m.History().EpochAt(s.End-1) == s.LastEpoch
}
