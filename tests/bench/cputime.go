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

// stat returns the CPU times of all processes together.
func (p processes) stat() (sum process.Stat, err error) {
	for _, pid := range p {
		s, err := process.ReadStat(pid)
		if err != nil {
			return sum, err
		}
		sum.User, sum.Kernel = sum.User+s.User, sum.Kernel+s.Kernel
	}
	return sum, nil
}

// cpu returns the total CPU time of all processes.
func (p processes) cpu() (time.Duration, error) {
	s, err := p.stat()
	return s.CPU(), err
}

// work is what the nodes have done. On a busy machine, the counts vary less than the CPU time.
type work struct{ micros, sleeps, calls float64 }

func (p processes) work() (w work, err error) {
	cpu, err := p.cpu()
	w.micros = float64(cpu.Microseconds())
	for _, pid := range p {
		w.sleeps += sumFields(fmt.Sprintf("/proc/%d/task/*/status", pid), "voluntary_ctxt_switches")
		w.calls += sumFields(fmt.Sprintf("/proc/%d/io", pid), "syscr", "syscw")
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
