package coordinator

import "unicode/utf16"

// Partition returns which of count partitions holds a group ID or transactional ID. Like Kafka, it uses the
// absolute value of Java's string hash over UTF-16 code units.
func Partition(key string, count int32) int32 {
	var hash int32
	for _, r := range key {
		if hi, lo := utf16.EncodeRune(r); hi != '\uFFFD' {
			hash = (31*hash+int32(hi))*31 + int32(lo)
			continue
		}
		hash = 31*hash + int32(r)
	}
	if hash < 0 {
		hash = -hash // MinInt32 stays negative here and becomes 0 below, as in Kafka.
	}
	return max(hash, 0) % count
}
