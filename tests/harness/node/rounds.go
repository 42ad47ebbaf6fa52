package node

import (
	"os"
	"strconv"
	"testing"
)

// Rounds returns how often a test repeats its fault: BARNABAS_ROUNDS if that is set, and otherwise one of the defaults.
func Rounds(t *testing.T, locally, inCI int) int {
	t.Helper()
	if s := os.Getenv("BARNABAS_ROUNDS"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			t.Fatalf("BARNABAS_ROUNDS is %q, not a positive number", s)
		}
		return n
	}
	if os.Getenv("CI") == "true" {
		return inCI
	}
	return locally
}
