package produce

import "testing"

// The values are those of org.apache.kafka.common.utils.Utils.murmur2 4.4.0.
func TestMurmur2MatchesKafka(t *testing.T) {
	f := func(key string, want uint32) {
		t.Helper()
		if got := murmur2([]byte(key)); got != want {
			t.Errorf("%q: %d, want %d", key, got, want)
		}
	}
	f("", 275646681)
	f("a", 2731586172)
	f("ab", 316155434)
	f("abc", 479470107)
	f("abcd", 2971317748)
	f("key-12345", 3342263381)
	f("über", 2576701379)
	f("The quick brown fox jumps over the lazy dog", 495243318)
}
