package main

import (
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
