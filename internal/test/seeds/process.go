package seeds

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// processTimeout ends a seed that spins. Without preemption, its own timeout would never fire.
const processTimeout = 10 * time.Minute

func hasOverlay() bool { return strings.HasSuffix(runtime.Version(), " repeatable") }

// IsRepeatable reports whether the seed decides everything in this process, including the order of goroutines.
func IsRepeatable() bool { return hasOverlay() && os.Getenv("BARNABAS_RUNTIME_SEED") != "" }

// Includes reports whether a schedule should have one of its parts, such as a fault. After a failure, [Run] leaves out the
// parts that the failure does not need. A name has no spaces or commas.
func Includes(t testing.TB, part string) bool {
	if slices.Contains(omitted(), part) {
		return false
	}
	if IsRepeatable() {
		t.Log("the schedule includes", part)
	}
	return true
}

func omitted() []string {
	return strings.FieldsFunc(os.Getenv("BARNABAS_WITHOUT"), func(r rune) bool { return r == ',' })
}

func runProcesses(t *testing.T, first uint64, count int) []string {
	twice, _ := strconv.Atoi(os.Getenv("BARNABAS_TWICE"))
	logs, cores := make([]string, count), make(chan struct{}, runtime.NumCPU())
	var running sync.WaitGroup
	for i := range count {
		p := process{t.Name(), first + uint64(i)}
		cores <- struct{}{}
		running.Go(func() {
			defer func() { <-cores }()
			t.Run(fmt.Sprint(p.seed), func(t *testing.T) { logs[i] = p.check(t, i < twice) })
		})
	}
	running.Wait()
	return logs
}

// process runs one seed of a test.
type process struct {
	test string
	seed uint64
}

type outcome struct {
	without []string
	log     string
	err     error
}

func (p process) check(t *testing.T, twice bool) (log string) {
	o := p.run(omitted())
	if twice {
		if again := p.run(o.without); again.log != o.log {
			t.Errorf("the seed does not repeat its run:\n%s\nagainst\n%s", o.log, again.log)
		}
	}
	if o.err != nil {
		r := reduce(o, p.run)
		t.Errorf("%v\n%s\nthe failure needs only %q\nto repeat: make repeat RUN=%s SEED=%d WITHOUT=%s", r.err, r.log, r.parts(), p.test, p.seed, strings.Join(r.without, ","))
	} else if Single() {
		t.Log(o.log)
	}
	return o.log
}

func (p process) run(without []string) outcome {
	ctx, cancel := context.WithTimeout(context.Background(), processTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.v", "-test.run=^"+p.test+"$")
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			cmd.Args = append(cmd.Args, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=off",
		fmt.Sprint("BARNABAS_SEED=", p.seed), fmt.Sprint("BARNABAS_RUNTIME_SEED=", p.seed), "BARNABAS_WITHOUT="+strings.Join(without, ","))
	out, err := cmd.CombinedOutput()
	framing := regexp.MustCompile(`(?m)^ *(=== |--- |PASS$|FAIL$).*\n`) // It has real times, and would confuse "go test".
	return outcome{without, framing.ReplaceAllString(string(out), ""), err}
}

func (o outcome) parts() (names []string) {
	for _, match := range regexp.MustCompile(`the schedule includes (\S+)`).FindAllStringSubmatch(o.log, -1) {
		names = append(names, match[1])
	}
	return names
}

// reduce leaves out one part after another, for as long as the seed still fails.
func reduce(failure outcome, run func(without []string) outcome) outcome {
	for _, part := range slices.Backward(failure.parts()) {
		if o := run(append(slices.Clone(failure.without), part)); o.err != nil {
			failure = o
		}
	}
	return failure
}
