package cgroup

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	sampleInterval = 5 * time.Second
	// window is long enough that a start or a burst of requests does not count.
	window = 30 * time.Second
	// Nearly every container reaches its limit now and then. The limit matters if it is reached in this share of the
	// scheduler's periods, and the process is then stopped for this share of the time.
	minThrottledShare = 0.5
	minStoppedShare   = 0.25
)

// Throttling describes a CPU limit that slows the process down.
type Throttling struct {
	LimitCores float64 `json:"limitCores"`
	// Percent is the share of the recent scheduler periods in which the process reached the limit.
	Percent int `json:"throttledPercent"`
}

// CPUMonitor watches the CPU limits of the process. Its zero value is ready to run.
type CPUMonitor struct{ current atomic.Pointer[Throttling] }

// Throttling returns nil unless a limit has slowed the process down for most of the last half minute.
func (m *CPUMonitor) Throttling() *Throttling { return m.current.Load() }

// Run samples the kernel's counters until ctx ends. It also notices a limit that is set later.
func (m *CPUMonitor) Run(ctx context.Context, root fs.FS, log *slog.Logger) {
	dirs := Dirs(root, "cpu")
	samples := map[string][]cpuSample{}
	for len(dirs) > 0 {
		var innermost *Throttling
		for _, dir := range dirs {
			recent := append(samples[dir], sampleCPU(root, dir))
			if len(recent) > int(window/sampleInterval)+1 {
				recent = recent[1:]
			}
			last := recent[len(recent)-1]
			if last.quota != recent[0].quota { // The older samples say nothing about a new limit.
				recent = []cpuSample{last}
			}
			samples[dir], innermost = recent, cmp.Or(last.since(recent[0]), innermost)
		}
		if before := m.current.Swap(innermost); before == nil && innermost != nil {
			log.Warn("the CPU limit throttles this node", "cores", innermost.LimitCores)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(sampleInterval):
		}
	}
}

// cpuSample is zero for a cgroup without a limit.
type cpuSample struct {
	at               time.Time
	quota, period    time.Duration
	throttledPeriods int64
	stopped          time.Duration // The sum over all CPUs.
}

func sampleCPU(root fs.FS, dir string) cpuSample {
	limit := read(root, dir+"/cpu.max")
	if limit == "" {
		limit = read(root, dir+"/cpu.cfs_quota_us") + " " + read(root, dir+"/cpu.cfs_period_us")
	}
	var quota, period int64
	if _, err := fmt.Sscan(limit, &quota, &period); err != nil || quota <= 0 || period <= 0 { // No limit is "max" or -1.
		return cpuSample{}
	}
	s := cpuSample{at: time.Now(), quota: time.Duration(quota) * time.Microsecond, period: time.Duration(period) * time.Microsecond}
	for line := range strings.SplitSeq(read(root, dir+"/cpu.stat"), "\n") {
		name, value, _ := strings.Cut(line, " ")
		switch n, _ := strconv.ParseInt(value, 10, 64); name {
		case "nr_throttled":
			s.throttledPeriods = n
		case "throttled_time":
			s.stopped = time.Duration(n)
		case "throttled_usec":
			s.stopped = time.Duration(n) * time.Microsecond
		}
	}
	return s
}

// since compares with the clock and not with nr_periods, which leaves out the periods in which the process was idle.
func (s cpuSample) since(earlier cpuSample) *Throttling {
	if s.quota == 0 {
		return nil
	}
	elapsed, cores := float64(max(s.at.Sub(earlier.at), window)), float64(s.quota)/float64(s.period)
	throttled := float64(s.throttledPeriods-earlier.throttledPeriods) * float64(s.period) / elapsed
	stopped := float64(s.stopped-earlier.stopped) / max(cores, 1) / elapsed
	if throttled < minThrottledShare || stopped < minStoppedShare {
		return nil
	}
	return &Throttling{LimitCores: cores, Percent: int(100 * min(throttled, 1))}
}
