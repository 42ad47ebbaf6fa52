package process

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// Stat is the name and CPU time of a process or thread.
type Stat struct {
	Name         string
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
	for i, field := range []*time.Duration{&s.User, &s.Kernel} {
		n, err := strconv.ParseInt(fields[11+i], 10, 64)
		if err != nil {
			return s, err
		}
		*field = time.Duration(n) * tick
	}
	return s, nil
}
