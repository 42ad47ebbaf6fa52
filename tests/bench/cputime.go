package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// stat is the name and CPU time of a process or thread.
type stat struct {
	name         string
	user, kernel time.Duration
}

// readStat reads a stat file of /proc.
func readStat(path string) (s stat, err error) {
	const tick = time.Second / 100 // Linux reports hundredths of a second.
	line, err := os.ReadFile(path)
	if err != nil {
		return s, err
	}
	head, rest, _ := strings.Cut(string(line), ") ")
	_, s.name, _ = strings.Cut(head, "(")
	fields := strings.Fields(rest)
	for i, field := range []*time.Duration{&s.user, &s.kernel} {
		n, err := strconv.ParseInt(fields[11+i], 10, 64)
		if err != nil {
			return s, err
		}
		*field = time.Duration(n) * tick
	}
	return s, nil
}

// stat returns the CPU times of all nodes together.
func (c cluster) stat() (sum stat, err error) {
	for _, b := range c {
		s, err := readStat(fmt.Sprintf("/proc/%d/stat", b.process.Process.Pid))
		if err != nil {
			return sum, err
		}
		sum.user, sum.kernel = sum.user+s.user, sum.kernel+s.kernel
	}
	return sum, nil
}

// cpu returns the total CPU time of all nodes.
func (c cluster) cpu() (time.Duration, error) {
	s, err := c.stat()
	return s.user + s.kernel, err
}
