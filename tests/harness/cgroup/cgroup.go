// Package cgroup runs a server in a memory cgroup of either version, as a container runtime does. It needs root, and must
// not know what the server is.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	root = "/sys/fs/cgroup"
	// Unlimited is more memory than any machine has.
	Unlimited = 1 << 50
)

// Group is a memory cgroup.
type Group struct {
	dir        string
	isVersion1 bool
}

// New creates a group with a limit in bytes and without swap. The caller must call Remove.
func New(limit int64) (*Group, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	// In version 2, a group that contains processes cannot have children with limits.
	g, parent := new(Group), root
	if _, rest, found := strings.Cut(string(own), ":memory:"); found {
		path, _, _ := strings.Cut(rest, "\n")
		g.isVersion1, parent = true, filepath.Join(root, "memory", path)
		if _, err := os.Stat(parent); err != nil { // A container has its own group mounted at the top.
			parent = filepath.Join(root, "memory")
		}
	}
	if g.dir, err = os.MkdirTemp(parent, "barnabas-test-"); err != nil {
		return nil, fmt.Errorf("creating a cgroup needs root: %w", err)
	}
	if g.isVersion1 {
		// Version 1 counts socket buffers only once they have a limit, and never against the limit of the process.
		err = errors.Join(g.set("memory.limit_in_bytes", limit), g.set("memory.swappiness", 0), g.set("memory.kmem.tcp.limit_in_bytes", Unlimited))
	} else {
		err = g.set("memory.max", limit)
		_ = g.set("memory.swap.max", 0) // A kernel without swap has no such file.
	}
	if err != nil {
		return nil, errors.Join(err, g.Remove())
	}
	return g, nil
}

func (g *Group) set(file string, value int64) error {
	return os.WriteFile(filepath.Join(g.dir, file), strconv.AppendInt(nil, value, 10), 0o644)
}

// Launcher returns a shell script that runs a command in the group, with the script's arguments added. A server reads
// its limit when it starts, so it cannot be moved there later.
func (g *Group) Launcher(command ...string) string {
	return fmt.Sprintf("#!/bin/sh\necho $$ >'%s/cgroup.procs' && exec '%s' \"$@\"\n", g.dir, strings.Join(command, "' '"))
}

// Command returns a command that runs another one in the group.
func (g *Group) Command(cmd *exec.Cmd) *exec.Cmd {
	return exec.Command("sh", append([]string{"-c", g.Launcher(cmd.Path)}, cmd.Args...)...)
}

// Usage is the memory, in bytes, that the kernel cannot reclaim from a group.
type Usage struct{ Process, Sockets int64 }

// Total returns the sum of both kinds.
func (u Usage) Total() int64 { return u.Process + u.Sockets }

// Usage returns the current usage.
func (g *Group) Usage() (u Usage, err error) {
	var socketErr error
	if g.isVersion1 {
		u.Process, err = g.number("memory.stat", "rss ")
		u.Sockets, socketErr = g.number("memory.kmem.tcp.usage_in_bytes", "")
	} else {
		u.Process, err = g.number("memory.stat", "anon ")
		u.Sockets, socketErr = g.number("memory.stat", "sock ")
	}
	return u, errors.Join(err, socketErr)
}

// Peak samples the usage while f runs, and returns the sample with the highest total.
func (g *Group) Peak(f func()) (peak Usage, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	for {
		u, sampleErr := g.Usage()
		if sampleErr != nil {
			err = sampleErr
		} else if u.Total() > peak.Total() {
			peak = u
		}
		select {
		case <-done:
			return peak, err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// Kills returns the number of processes that the kernel has killed for lack of memory.
func (g *Group) Kills() (int64, error) {
	if g.isVersion1 {
		return g.number("memory.oom_control", "oom_kill ")
	}
	return g.number("memory.events", "oom_kill ")
}

// number returns the number on the first line of a file that has a prefix.
func (g *Group) number(file, prefix string) (int64, error) {
	text, err := os.ReadFile(filepath.Join(g.dir, file))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if rest, found := strings.CutPrefix(line, prefix); found {
			return strconv.ParseInt(strings.TrimSpace(rest), 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no line that begins with %q", file, prefix)
}

// Remove removes the group, whose processes must have ended.
func (g *Group) Remove() error { return os.Remove(g.dir) }
