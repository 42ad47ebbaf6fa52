package rfc46

import (
	"encoding/binary"
	"encoding/hex"
	"strings"
)

// PublishedAddress returns the producer address under which a bridge publishes a partition: the topic ID with the partition
// number XORed into its last bytes, in the C implementation's format. It is the same on every node for the topic's
// lifetime.
func PublishedAddress(topic [16]byte, index int32) string {
	last := topic[len(topic)-4:]
	binary.BigEndian.PutUint32(last, binary.BigEndian.Uint32(last)^uint32(index))
	return strings.ToUpper(hex.EncodeToString(topic[:]))
}
