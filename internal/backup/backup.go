// Package backup defines the backups of cluster metadata, coordinator state and compacted topics in remote storage, as
// docs/internals/formats/remote-storage.md specifies them. It knows their names, encoding, encryption and signatures, but not what their records
// mean. Package uploader writes backups, and package restore makes a new cluster of them.
package backup

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"

	"github.com/barnabas-log/barnabas/model"
)

// Errors of decoding.
var (
	ErrCorrupt = errors.New("corrupt backup")
	// ErrVersion means that a later release wrote the backup.
	ErrVersion = errors.New("this release cannot read the backup")
)

const (
	magic   = "barnabas backup "
	version = 1
	// maxBytes limits a backup before and after compression. It allows for several million committed offsets in one partition.
	maxBytes = 1 << 30
)

// OffsetVersion is the version of the committed offsets in a backup, which is the first with a topic id.
const OffsetVersion = 4

// Backup is the content of the cluster metadata, or of one partition, at one time.
type Backup struct {
	// Key is the key under which the backup was stored. [Put] sets it.
	Key       string `json:"key"`
	ClusterID string `json:"clusterId"`
	// Time is when the content was read, in Unix milliseconds.
	Time int64 `json:"time"`
	// TopicID is empty for the cluster metadata.
	TopicID string   `json:"topicId,omitempty"`
	Records []Record `json:"records"`
	// Secrets is nil if there were none.
	Secrets *Secrets `json:"secrets,omitempty"`
	// NodeSettings counts the dynamic settings of individual nodes, which are left out.
	NodeSettings int `json:"nodeSettings,omitempty"`
	// Brokers lists, in the cluster metadata, the nodes that have replicas. Each of them has a backup with its Defaults,
	// which are the settings that decide what is deleted or compacted. Earlier releases wrote neither.
	Brokers  []model.NodeID    `json:"brokers,omitempty"`
	Defaults map[string]string `json:"defaults,omitempty"`
	// Log is set, instead of Records, for a partition of a compacted topic.
	Log *Log `json:"log,omitempty"`
	// Signature is set by [Decode] if the object is signed. It has not been verified.
	Signature *Signature `json:"-"`
}

// Record is a record in the format of its topic.
type Record struct {
	Key       []byte `json:"key,omitzero"`
	Value     []byte `json:"value"`
	Timestamp int64  `json:"timestamp,omitempty"`
}

// encode signs the backup unless k is nil.
func (b *Backup) encode(k *Key) ([]byte, error) {
	text, err := json.Marshal(b)
	if err != nil {
		return nil, err
	}
	if len(text) > maxBytes {
		return nil, fmt.Errorf("the backup has %d bytes, and the limit is %d", len(text), maxBytes)
	}
	out := bytes.NewBufferString(magic + strconv.Itoa(version) + "\n")
	start, w := out.Len(), gzip.NewWriter(out)
	if k != nil { // Earlier releases ignore the comment.
		w.Comment = k.sign(text)
	}
	if _, err := w.Write(nil); err != nil { // This writes the gzip header.
		return nil, err
	}
	out.Write(checksumHeader(out.Bytes()[start:]))
	_, err = w.Write(text)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

// checksumHeader sets the FHCRC flag of a gzip header (RFC 1952), and returns the checksum that must follow it. Package gzip
// verifies that checksum but does not write it. Without it, a damaged signature would look like a wrong password.
func checksumHeader(header []byte) []byte {
	const flagsAt, fhcrc = 3, 1 << 1
	header[flagsAt] |= fhcrc
	return binary.LittleEndian.AppendUint16(nil, uint16(crc32.ChecksumIEEE(header)))
}

// Decode decodes an object and verifies its checksum. It fails with ErrCorrupt or ErrVersion.
func Decode(object []byte) (*Backup, error) {
	line, body, _ := bytes.Cut(object, []byte("\n"))
	number, ok := bytes.CutPrefix(line, []byte(magic))
	switch v, err := strconv.Atoi(string(number)); {
	case !ok || err != nil || v < version:
		return nil, fmt.Errorf("%w: unknown header", ErrCorrupt)
	case v > version:
		return nil, fmt.Errorf("%w, which has version %d: use a newer release", ErrVersion, v)
	}
	r, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	text, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err == nil && len(text) > maxBytes { // The reader has not reached the checksum.
		err = errors.New("too large")
	}
	b := new(Backup)
	if err == nil {
		err = json.Unmarshal(text, b)
	}
	if err == nil && b.Log != nil {
		err = b.Log.validate()
	}
	if err == nil && r.Comment != "" {
		b.Signature, err = parseSignature(r.Comment, text)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return b, nil
}
