package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// stat returns the CPU times of all nodes together.
func (c cluster) stat() (sum process.Stat, err error) {
	for _, b := range c {
		s, err := process.ReadStat(b.PID())
		if err != nil {
			return sum, err
		}
		sum.User, sum.Kernel = sum.User+s.User, sum.Kernel+s.Kernel
	}
	return sum, nil
}

// cpu returns the total CPU time of all nodes.
func (c cluster) cpu() (time.Duration, error) {
	s, err := c.stat()
	return s.CPU(), err
}

// work is what the nodes have done. On a busy machine, the counts vary less than the CPU time.
type work struct{ micros, sleeps, calls float64 }

func (c cluster) work() (w work, err error) {
	cpu, err := c.cpu()
	w.micros = float64(cpu.Microseconds())
	for _, b := range c {
		w.sleeps += sumFields(fmt.Sprintf("/proc/%d/task/*/status", b.PID()), "voluntary_ctxt_switches")
		w.calls += sumFields(fmt.Sprintf("/proc/%d/io", b.PID()), "syscr", "syscw")
	}
	return w, err
}

// sumFields adds up the lines "name: number" of the files that match a pattern.
func sumFields(pattern string, names ...string) (sum float64) {
	files, _ := filepath.Glob(pattern)
	for _, file := range files {
		text, _ := os.ReadFile(file) // A thread may have exited.
		for line := range strings.Lines(string(text)) {
			if name, value, _ := strings.Cut(line, ":"); slices.Contains(names, name) {
				n, _ := strconv.ParseFloat(strings.TrimSpace(value), 64)
				sum += n
			}
		}
	}
	return sum
}

func (w work) perRecordSince(before work, records float64) work {
	return work{(w.micros - before.micros) / records, (w.sleeps - before.sleeps) / records, (w.calls - before.calls) / records}
}

func (w work) String() string {
	return fmt.Sprintf("%.0f µs of CPU, %.1f voluntary context switches, %.1f reads and writes", w.micros, w.sleeps, w.calls)
}
