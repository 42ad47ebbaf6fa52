package maxprocs

import (
	"fmt"
	"io/fs"
	"strings"
	"time"
)

// idleTicks is the CPU time in an interval, in hundredths of a second, up to which the threads are not worth reading.
const idleTicks = 2

// sampler measures the load of a process from its directory in /proc.
type sampler struct {
	proc fs.FS
	// These are the previous readings. threads is nil if the process was idle.
	at      time.Time
	ticks   int64
	threads map[string]threadTimes
}

type threadTimes struct{ ran, waited time.Duration }

// sample returns the load since the previous call. It is zero if the process is nearly idle, or the kernel does not tell.
func (s *sampler) sample(now time.Time) (l load) {
	previous := *s
	if s.at, s.ticks, s.threads = now, s.readTicks(), nil; s.ticks-previous.ticks <= idleTicks {
		return load{}
	}
	s.threads = s.readThreads()
	elapsed := float64(max(now.Sub(previous.at), interval)) // A late tick is soon followed by the next one.
	for id, times := range s.threads {
		if before, ok := previous.threads[id]; ok {
			l.running += float64(times.ran-before.ran) / elapsed
			l.waiting += float64(times.waited-before.waited) / elapsed
		}
	}
	return l
}

// readTicks returns the sum of utime and stime.
func (s *sampler) readTicks() int64 {
	const utime = 11 // Its index after the name of the program, which may have spaces.
	text, _ := fs.ReadFile(s.proc, "stat")
	var user, system int64
	if fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:])); len(fields) > utime+1 {
		_, _ = fmt.Sscan(fields[utime]+" "+fields[utime+1], &user, &system)
	}
	return user + system
}

func (s *sampler) readThreads() map[string]threadTimes {
	threads := map[string]threadTimes{}
	entries, _ := fs.ReadDir(s.proc, "task")
	for _, e := range entries {
		var times threadTimes
		text, _ := fs.ReadFile(s.proc, "task/"+e.Name()+"/schedstat")
		if _, err := fmt.Sscan(string(text), &times.ran, &times.waited); err == nil {
			threads[e.Name()] = times
		}
	}
	return threads
}
