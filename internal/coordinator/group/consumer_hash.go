package group

import (
	"encoding/binary"
	"slices"
	"unicode/utf16"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/zeebo/xxh3"
)

// With a consumer group's epoch, Kafka stores a hash of the subscribed topics: IDs, partitions and racks. Barnabas
// computes the same hash, so that a group does not rebalance when Barnabas takes over from Kafka.

// topicHash computes one topic's contribution to the group's hash, like Kafka's Utils.computeTopicHash.
func topicHash(dst []byte, image *metadata.Image, t *metadata.Topic) ([]byte, uint64) {
	b := append(dst[:0], 0) // The version of the hash.
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[:8]))
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[8:]))
	b = appendText(b, t.Name)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(t.Partitions)))
	var racks []string
	for i, p := range t.Partitions {
		b = binary.LittleEndian.AppendUint32(b, uint32(i))
		racks = racks[:0]
		for _, node := range p.Replicas {
			if broker := image.Broker(node); broker != nil && broker.Rack != nil {
				racks = append(racks, *broker.Rack)
			}
		}
		slices.Sort(racks)
		for _, rack := range racks {
			b = binary.LittleEndian.AppendUint32(b, uint32(javaLength(rack)))
			b = appendText(b, rack)
		}
	}
	return b, xxh3.Hash(b)
}

// appendText appends a string as hash4j does: its UTF-16 units, then their
// number.
func appendText(b []byte, s string) []byte {
	n := uint32(0)
	for _, r := range s {
		if r1, r2 := utf16.EncodeRune(r); r >= 0x10000 {
			b = binary.LittleEndian.AppendUint16(b, uint16(r1))
			b = binary.LittleEndian.AppendUint16(b, uint16(r2))
			n += 2
			continue
		}
		b = binary.LittleEndian.AppendUint16(b, uint16(r))
		n++
	}
	return binary.LittleEndian.AppendUint32(b, n)
}

// javaLength is a string's length as Java counts it: in UTF-16 units.
func javaLength(s string) (n int) {
	for _, r := range s {
		n++
		if r >= 0x10000 {
			n++
		}
	}
	return n
}

// groupHash combines topic hashes, which must be ordered by topic name.
func groupHash(topics []uint64) int64 {
	if len(topics) == 0 {
		return 0
	}
	b := make([]byte, 0, 8*len(topics))
	for _, h := range topics {
		b = binary.LittleEndian.AppendUint64(b, h)
	}
	return int64(xxh3.Hash(b))
}

// cachedHash is a topic's hash, with the topic metadata that it was computed from.
type cachedHash struct {
	topic *metadata.Topic
	hash  uint64
}

// hashOfTopics returns the combined hash of topics, which must be sorted. It skips those that do not exist.
func (m *shard) hashOfTopics(topics []string) int64 {
	hashes := make([]uint64, 0, len(topics))
	for _, name := range topics {
		t := m.image.Topic(name)
		if t == nil {
			continue
		}
		known, ok := m.hashes[name]
		if !ok || known.topic != t {
			known.topic = t
			m.hashBuffer, known.hash = topicHash(m.hashBuffer, m.image, t)
			if len(m.hashes) >= maxHashes {
				clear(m.hashes)
			}
			m.hashes[name] = known
		}
		hashes = append(hashes, known.hash)
	}
	return groupHash(hashes)
}

// maxHashes limits the cache of topic hashes. An evicted hash is recomputed when needed.
const maxHashes = 10_000
