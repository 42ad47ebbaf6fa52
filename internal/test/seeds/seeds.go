// Package seeds chooses the seeds of randomized tests, so that every machine runs the same ones and a failure
// can be repeated. Two environment variables control it:
//
//	BARNABAS_SEED=N    run only seed N
//	BARNABAS_WORLDS=N  run N times a test's full number of seeds, instead of a tenth of it
package seeds

import (
	"flag"
	"fmt"
	"iter"
	"os"
	"strconv"
	"strings"
	"testing"
)

// Single reports whether BARNABAS_SEED selects one seed. A test may then print a trace, and skips checks that need many seeds.
func Single() bool { return os.Getenv("BARNABAS_SEED") != "" }

// Count returns how many seeds [Each] yields for a test whose full run has n seeds.
func Count(n int) int {
	if Single() {
		return 1
	}
	if times, err := strconv.Atoi(os.Getenv("BARNABAS_WORLDS")); err == nil && times > 0 {
		return n * times
	}
	return max(n/10, min(n, 1))
}

// Each yields the seeds for a test whose full run has n seeds, starting at 1. It stops after the first seed that
// fails the test, and logs the command that reproduces the failure.
func Each(t testing.TB, n int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		seed, finished := first(t), false
		defer func() {
			if t.Failed() || !finished { // The test may also have panicked.
				t.Log(repeat(t, seed))
			}
		}()
		for left := Count(n); left > 0 && yield(seed) && !t.Failed(); left-- {
			seed++
		}
		finished = true
	}
}

// One returns the seed of a test that has only one. If the test fails, it logs the command that repeats it.
func One(t testing.TB) uint64 {
	seed := first(t)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(repeat(t, seed))
		}
	})
	return seed
}

// ForRapid makes the next rapid.Check use the test's seed instead of a random one.
func ForRapid(t testing.TB) {
	if err := flag.Set("rapid.seed", strconv.FormatUint(One(t), 10)); err != nil {
		t.Fatal(err)
	}
}

func first(t testing.TB) uint64 {
	text := os.Getenv("BARNABAS_SEED")
	if text == "" {
		return 1
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("BARNABAS_SEED: %v", err)
	}
	return seed
}

func repeat(t testing.TB, seed uint64) string {
	dir, _ := os.Getwd()
	name, _, _ := strings.Cut(t.Name(), "/")
	return fmt.Sprintf("to repeat: BARNABAS_SEED=%d go test -C %s -tags ranked,integration -run '^%s$'", seed, dir, name)
}
