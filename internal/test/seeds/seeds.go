// Package seeds chooses the seeds of randomized tests, so that every machine runs the same ones and a failure
// can be repeated. These environment variables control it:
//
//	BARNABAS_SEED=N    run only seed N, or with N-M the seeds from N to M
//	BARNABAS_WORLDS=N  run N times a test's full number of seeds, instead of a tenth of it
//
// With the runtime of tools/repeatable, there are two more:
//
//	BARNABAS_WITHOUT=A,B  leave out these parts of the schedule; see [Includes]
//	BARNABAS_TWICE=N      run the first N seeds twice, and fail if their logs differ
package seeds

import (
	"flag"
	"fmt"
	"iter"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
)

// Single reports whether BARNABAS_SEED selects one seed. A test may then print a trace, and skips checks that need many seeds.
func Single() bool {
	_, count, _ := selected()
	return count == 1
}

// selected parses BARNABAS_SEED. The count is 0 if it is not set.
func selected() (first uint64, count int, err error) {
	text := os.Getenv("BARNABAS_SEED")
	if text == "" {
		return 1, 0, nil
	}
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.ParseUint(from, 10, 64)
	last, lastErr := strconv.ParseUint(to, 10, 64)
	if firstErr != nil || lastErr != nil || last < first {
		return 0, 0, fmt.Errorf("BARNABAS_SEED=%s is neither a number nor a range such as 100-199", text)
	}
	return first, int(last-first) + 1, nil
}

// Count returns how many seeds [Each] yields for a test whose full run has n seeds.
func Count(n int) int {
	if _, count, _ := selected(); count > 0 {
		return count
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

// Run runs a subtest for each seed that [Each] would yield, and continues after a failure. In a binary that "make repeat"
// has built, each seed gets a process of its own, in which [IsRepeatable] holds. Run then returns what those have logged.
func Run(t *testing.T, n int, test func(t *testing.T, seed uint64)) (logs []string) {
	if IsRepeatable() {
		cryptotest.SetGlobalRandom(t, first(t))
		test(t, first(t))
		return nil
	}
	if hasOverlay() {
		return runProcesses(t, first(t), Count(n))
	}
	for i := range uint64(Count(n)) {
		seed := first(t) + i
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, seed) }) {
			t.Log(repeat(t, seed))
		}
	}
	return nil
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
	seed, _, err := selected()
	if err != nil {
		t.Fatal(err)
	}
	return seed
}

func repeat(t testing.TB, seed uint64) string {
	dir, _ := os.Getwd()
	name, _, _ := strings.Cut(t.Name(), "/")
	return fmt.Sprintf("to repeat: BARNABAS_SEED=%d go test -C %s -tags ranked,integration -run '^%s$'", seed, dir, name)
}
