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

// retiredPrefix marks an entry in a bridged topic's list of producers.
const retiredPrefix = "<"

// RetiredEntry returns the entry for a Kafka partition whose records from a branch's first sequence number on belong to that
// branch. Its earlier records still belong to the branch's origin, which continues in a later partition.
func RetiredEntry(branch Partition) string { return retiredPrefix + branch.Address }

// ParseEntry returns the partition that an entry in a topic's list of producers names, and whether that is a [RetiredEntry].
func ParseEntry(topic, entry string) (p Partition, isRetired bool) {
	address, hasPrefix := strings.CutPrefix(entry, retiredPrefix)
	branch := Partition{topic, address}
	if origin, _ := branch.Origin(); hasPrefix && origin != branch {
		return branch, true
	}
	return Partition{topic, entry}, false
}
