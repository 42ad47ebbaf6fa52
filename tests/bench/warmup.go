package main

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// keepCompilerThreads stops idle compiler threads from exiting, which would hide their CPU time from compilerCPU.
const keepCompilerThreads = "-XX:-UseDynamicNumberOfCompilerThreads"

// preTouchHeap makes a JVM take the page faults for its heap at startup.
const preTouchHeap = "-XX:+AlwaysPreTouch"

// processes are the PIDs that take part in a measurement. Any of them may be a JVM that is still compiling.
type processes []int

// untilSteady repeats a load until its figures stop improving: a round is warm, and it improves on the best earlier warm one by
// less than 10%. It gives up after maxRounds, and returns the costs of all rounds as text.
func (p processes) untilSteady(maxRounds int, round func() (cost float64, err error)) (string, error) {
	var costs []string
	for best, steady := math.Inf(1), false; !steady; {
		if len(costs) == maxRounds {
			return strings.Join(costs, " ") + ", not steady", nil
		}
		var cost float64
		warm, err := p.runRound(func() (err error) { cost, err = round(); return err })
		if err != nil {
			return "", err
		}
		steady = warm && cost >= 0.9*best
		costs = append(costs, fmt.Sprintf("%.4g", cost))
		if warm { // A cold system can look cheap while it works off a backlog in large batches.
			best = min(best, cost)
		}
	}
	return strings.Join(costs, " "), nil
}

// runRound runs a load once. The round is warm if the JIT compilers have used less than a tenth of a core during it.
func (p processes) runRound(round func() error) (warm bool, err error) {
	syscall.Sync() // Otherwise the kernel would write the previous round's data during this one.
	began, compiled := time.Now(), p.compilerCPU()
	err = round()
	return p.compilerCPU()-compiled < time.Since(began)/10, err
}

// compilerCPU returns the CPU time of the JIT compiler threads.
func (p processes) compilerCPU() (sum time.Duration) {
	for _, pid := range p {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, path := range threads {
			if s, err := process.ReadStatFile(path); err == nil && strings.Contains(s.Name, "CompilerThre") { // A thread may have exited.
				sum += s.CPU()
			}
		}
	}
	return sum
}
