package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// keepCompilerThreads stops idle compiler threads from exiting, which would hide their CPU time from compilerCPU.
const keepCompilerThreads = "-XX:-UseDynamicNumberOfCompilerThreads"

// untilSteady repeats a load until its figures stop improving: a round's cost is not a tenth below the best one so far,
// and the JIT compilers of the brokers and the client have used less than a tenth of a core during it. It gives up after
// maxRounds, and returns the costs of all rounds as text.
func (s *session) untilSteady(maxRounds int, round func() (cost float64, err error)) (string, error) {
	var costs []string
	for best, steady := 0.0, false; !steady; {
		if len(costs) == maxRounds {
			return strings.Join(costs, " ") + ", not steady", nil
		}
		syscall.Sync() // Otherwise the kernel would write the previous round's data during this one.
		began, compiled := time.Now(), s.compilerCPU()
		cost, err := round()
		if err != nil {
			return "", err
		}
		steady = best > 0 && cost > 0.9*best && s.compilerCPU()-compiled < time.Since(began)/10
		if costs = append(costs, fmt.Sprintf("%.1f", cost)); best == 0 || cost < best {
			best = cost
		}
	}
	return strings.Join(costs, " "), nil
}

// warmUp runs the Java client until the figures are steady. The rate is low, so that CPU time is left for the compilers.
func (s *session) warmUp() error {
	history, err := s.untilSteady(*warmUpRounds, func() (float64, error) {
		r, err := s.client.run(s.cluster, workload{topic: topicWith(100), rate: 1_000, seconds: *seconds})
		return r.cpuPerRecord, err
	})
	if err == nil {
		fmt.Printf("%s, warm-up: %s µs of CPU per record\n", s.label, history)
	}
	return err
}

// compilerCPU returns the CPU time of the JIT compiler threads in the brokers and the client.
func (s *session) compilerCPU() (sum time.Duration) {
	pids := []int{s.client.process.Process.Pid}
	for _, b := range s.cluster {
		pids = append(pids, b.process.Process.Pid)
	}
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, path := range threads {
			if name, cpu, err := readStat(path); err == nil && strings.Contains(name, "CompilerThre") { // A thread may have exited.
				sum += cpu
			}
		}
	}
	return sum
}
