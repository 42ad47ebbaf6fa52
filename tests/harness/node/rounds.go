package node

import (
	"os"
	"strconv"
	"testing"
)

// Rounds returns how often a test repeats its fault: BARNABAS_ROUNDS if that is set, and otherwise the usual number.
func Rounds(t *testing.T, usual int) int {
	t.Helper()
	if s := os.Getenv("BARNABAS_ROUNDS"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			t.Fatalf("BARNABAS_ROUNDS is %q, not a positive number", s)
		}
		return n
	}
	return usual
}
