package sweep

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// A range of cases runs in child processes, because nothing else can end a case that spins, or survive one that panics.

var (
	jobs    = flag.Int("jobs", 1, "how many processes run the cases")
	isChild = flag.Bool("child", false, "run the cases in this process, and print their results as JSON")
)

// hungAfter is in real time. It is about a thousand times what a case takes.
const hungAfter = 90 * time.Second

// runAsChild prints one result per line. It ends the process with the stacks of all goroutines if a case hangs.
func runAsChild(t *testing.T, from, to uint64) {
	debug.SetTraceback("all")
	for seed := from; seed <= to; seed++ {
		watchdog := time.AfterFunc(hungAfter, func() { panic(fmt.Sprint("the case has not ended after ", hungAfter)) })
		must(json.NewEncoder(os.Stdout).Encode(runCase(t, seed)))
		watchdog.Stop()
	}
}

// runChild reports the results of one child process, and returns the first case that is still to be run.
func runChild(from, to uint64, report func(result)) (next uint64) {
	child := exec.Command(os.Args[0], "-test.run=^TestSweep$", "-child", fmt.Sprintf("-cases=%d-%d", from, to),
		"-files="+*fileKinds, "-when="+*moments, "-logs="+*logDir)
	out, err := child.StdoutPipe()
	child.Stderr = child.Stdout
	must(err, child.Start())
	var other bytes.Buffer
	next = from
	for lines := bufio.NewReader(out); err == nil; {
		var line []byte
		var r result
		if line, err = lines.ReadBytes('\n'); json.Unmarshal(line, &r) != nil {
			other.Write(line)
			continue
		}
		report(r)
		next++
	}
	if err = child.Wait(); next > to {
		return next
	}
	saveLog(next, other.String())
	report(result{"unknown", failed, fmt.Sprintf("case %d ended its process (%v): %.300q", next, err, other.String())})
	return next + 1
}

// runRange prints each failure and the progress at once, and a summary at the end.
func runRange(t *testing.T, from, to uint64) {
	s := summary{cases: int(to - from + 1), byKind: map[string]tally{}, total: tally{}, began: time.Now()}
	var running sync.WaitGroup
	slots := make(chan struct{}, max(*jobs, 1))
	for from <= to {
		first, last := from, min(to, from-from%casesPerLoad+casesPerLoad-1)
		slots <- struct{}{}
		running.Go(func() {
			for first <= last {
				first = runChild(first, last, s.add)
			}
			<-slots
		})
		from = last + 1
	}
	running.Wait()
	for _, kind := range slices.Sorted(maps.Keys(s.byKind)) {
		fmt.Printf("%-55s %v\n", kind, s.byKind[kind])
	}
	if s.printProgress(); s.total[failed] > 0 {
		t.Fail()
	}
}

type tally map[outcome]int

func (t tally) String() string {
	return fmt.Sprintf("%d healed, %d named, %d failed", t[healed], t[named], t[failed])
}

type summary struct {
	mu          sync.Mutex
	cases, done int
	byKind      map[string]tally
	total       tally
	began       time.Time
}

func (s *summary) add(r result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Outcome == failed {
		fmt.Println("FAILED", strings.ReplaceAll(r.Failure, "\n", "; "))
	}
	if r.Outcome != "" {
		if s.byKind[r.Kind] == nil {
			s.byKind[r.Kind] = tally{}
		}
		s.byKind[r.Kind][r.Outcome]++
		s.total[r.Outcome]++
	}
	if s.done++; s.done%casesPerLoad == 0 && s.done < s.cases {
		s.printProgress()
	}
}

func (s *summary) printProgress() {
	fmt.Printf("%d of %d cases in %v: %v\n", s.done, s.cases, time.Since(s.began).Round(time.Second), s.total)
}
