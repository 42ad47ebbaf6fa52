package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/model"
)

// Log describes the committed records of a compacted partition in [Start, End). Successive backups share most chunks.
type Log struct {
	// Cluster has written the chunks.
	Cluster string       `json:"cluster"`
	Start   model.Offset `json:"start"`
	End     model.Offset `json:"end"`
	// LastEpoch is the leader epoch at End-1, by which a later leader recognizes its own log.
	LastEpoch model.Epoch `json:"lastEpoch"`
	Chunks    []Chunk     `json:"chunks"`
	// TooLarge says that the partition has outgrown the size limit, and that its records from End on are left out.
	TooLarge bool `json:"tooLarge,omitempty"`
	// Aside holds the chunks of a log that the partition has lost. They are kept until AsideUntil, in Unix milliseconds.
	Aside      []Chunk `json:"aside,omitempty"`
	AsideUntil int64   `json:"asideUntil,omitempty"`
}

// Chunk describes an object with the record batches in [Base, End).
type Chunk struct {
	Base model.Offset `json:"base"`
	End  model.Offset `json:"end"`
	Size int64        `json:"size"`
	// SHA256 is in hexadecimal. Through it, the signature of a backup covers the records.
	SHA256       string `json:"sha256"`
	MaxTimestamp int64  `json:"maxTimestamp"`
	// Level counts how often the records have been merged from smaller chunks. It is -1 in a copy of the whole log.
	Level int `json:"level"`
}

// maxSpan limits End-Start, because a restore writes a segment for each 2^31 offsets.
const maxSpan = 1 << 48

func (l *Log) validate() error {
	if l.Start < 0 || l.End < l.Start || l.End-l.Start > maxSpan {
		return fmt.Errorf("invalid offsets %d to %d", l.Start, l.End)
	}
	next := model.Offset(0)
	for _, c := range l.Chunks {
		sum, err := hex.DecodeString(c.SHA256)
		if err != nil || len(sum) != sha256.Size || c.Base < next || c.End <= c.Base || c.End > l.End || c.Size <= 0 || c.Size > maxBytes {
			return fmt.Errorf("invalid chunk at offset %d", c.Base)
		}
		next = c.End
	}
	return nil
}

// SizeOf returns the total size of chunks.
func SizeOf(chunks []Chunk) (bytes int64) {
	for _, c := range chunks {
		bytes += c.Size
	}
	return bytes
}

// Checksum returns the [Chunk.SHA256] of batches.
func Checksum(batches []byte) string { return fmt.Sprintf("%x", sha256.Sum256(batches)) }

// LogID names a compacted partition.
type LogID struct {
	Topic model.TopicID
	Index int32
}

func topicSeries(topic model.TopicID) Series { return Series("compacted/" + topic.String()) }

// Series returns the series of the partition's backups.
func (id LogID) Series() Series { return Series(fmt.Sprintf("%s/%d", topicSeries(id.Topic), id.Index)) }

// ChunkStore is the chunks that one cluster has written.
type ChunkStore struct {
	Store   objstore.Store
	Cluster string
}

// KeyElement encodes a cluster id, which may be any text, as one element of a key.
func KeyElement(clusterID string) string {
	return strings.ReplaceAll(url.QueryEscape(clusterID), ".", "%2E")
}

func (s ChunkStore) dir(name string) string {
	return root + "records/" + KeyElement(s.Cluster) + "/" + name + "/"
}

// Prefix returns the prefix of the keys of a partition's chunks.
func (s ChunkStore) Prefix(id LogID) string {
	return fmt.Sprintf("%s%d/", s.dir(id.Topic.String()), id.Index)
}

// Key returns the key of a chunk. It depends only on the content, so an interrupted copy need not upload a chunk twice.
func (s ChunkStore) Key(id LogID, c Chunk) string {
	return fmt.Sprintf("%s%020d_%s.log", s.Prefix(id), int64(c.Base), c.SHA256)
}

// Get returns the batches of a chunk. It fails with ErrCorrupt if the object is missing or damaged.
func (s ChunkStore) Get(ctx context.Context, id LogID, c Chunk) ([]byte, error) {
	batches, err := s.Store.Get(ctx, s.Key(id, c), 0, c.Size)
	if errors.Is(err, objstore.ErrNotFound) || err == nil && Checksum(batches) != c.SHA256 {
		return nil, fmt.Errorf("%w: %s is missing or has a wrong checksum", ErrCorrupt, s.Key(id, c))
	}
	return batches, err
}

func (s ChunkStore) topicKey(topic model.TopicID) string { return s.dir("topics") + topic.String() }

// AddTopic records that a topic has backups, so that they can be found without listing all chunks.
func (s ChunkStore) AddTopic(ctx context.Context, topic model.TopicID) error {
	return s.Store.Put(ctx, s.topicKey(topic), objstore.Bytes(nil))
}

// Topics returns the topics that have been added.
func (s ChunkStore) Topics(ctx context.Context) (topics []model.TopicID, err error) {
	objects, err := objstore.ListAll(ctx, s.Store, s.dir("topics"), "")
	for _, o := range objects {
		if id, err := model.ParseUUID(path.Base(o.Key)); err == nil {
			topics = append(topics, id)
		}
	}
	return topics, err
}

// TopicKeys returns the keys of a topic's backups in a generation and of its chunks, in the order in which to delete them.
func (s ChunkStore) TopicKeys(ctx context.Context, topic model.TopicID, generation int64) ([]string, error) {
	keys, err := listBackups(ctx, s.Store, topicSeries(topic).Prefix(), "")
	if err != nil {
		return nil, err
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return keyField(key, 0) != generation })
	chunks, err := objstore.ListAll(ctx, s.Store, s.dir(topic.String()), "")
	for _, o := range chunks {
		keys = append(keys, o.Key)
	}
	return append(keys, s.topicKey(topic)), err
}
