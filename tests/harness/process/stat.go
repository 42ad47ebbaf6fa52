package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Stat is the name, state and CPU time of a process or thread.
type Stat struct {
	Name         string
	State        string // As in proc(5), such as R for running.
	User, Kernel time.Duration
}

// CPU returns the total CPU time.
func (s Stat) CPU() time.Duration { return s.User + s.Kernel }

// ReadStat returns the times of all threads of a process together.
func ReadStat(pid int) (Stat, error) { return ReadStatFile(fmt.Sprintf("/proc/%d/stat", pid)) }

// ReadStatFile reads a stat file of /proc.
func ReadStatFile(path string) (s Stat, err error) {
	const tick = time.Second / 100 // Linux reports hundredths of a second.
	line, err := os.ReadFile(path)
	if err != nil {
		return s, err
	}
	head, rest, _ := strings.Cut(string(line), ") ")
	_, s.Name, _ = strings.Cut(head, "(")
	fields := strings.Fields(rest)
	s.State = fields[0]
	for i, field := range []*time.Duration{&s.User, &s.Kernel} {
		n, err := strconv.ParseInt(fields[11+i], 10, 64)
		if err != nil {
			return s, err
		}
		*field = time.Duration(n) * tick
	}
	return s, nil
}

// mayRun reports whether a thread of a process is running, or sleeps so that it could be woken. Without /proc it is false.
func mayRun(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // The pattern is valid.
	for _, file := range threads {
		if s, err := ReadStatFile(file); err == nil && (s.State == "R" || s.State == "S") {
			return true
		}
	}
	return false
}
