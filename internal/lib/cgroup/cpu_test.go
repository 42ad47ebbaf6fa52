package cgroup

import (
	"fmt"
	"io/fs"
	"log/slog"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// load is throttled in some of each second's ten periods, until it ends.
type load struct {
	quotaMicros, periodsPerSecond int
	stoppedPerSecond, lasts       time.Duration
}

// kernel has the limit on a container in version 1, and on the parent of a service in version 2.
type kernel struct {
	load
	version int
	began   time.Time
}

func (k kernel) Open(name string) (fs.File, error) {
	seconds := min(time.Since(k.began), k.lasts) / time.Second
	periods, stopped := k.periodsPerSecond*int(seconds), k.stoppedPerSecond*seconds
	files := map[string]string{
		"proc/self/cgroup":      "3:cpuset:/\n2:cpu,cpuacct:/docker/a\n0::/\n",
		"proc/self/mountinfo":   "1 0 0:1 /docker/a /cpu ro - cgroup cgroup rw,cpu,cpuacct\n",
		"cpu/cpu.cfs_quota_us":  fmt.Sprintln(k.quotaMicros),
		"cpu/cpu.cfs_period_us": "100000\n",
		"cpu/cpu.stat":          fmt.Sprintf("nr_periods %d\nnr_throttled %[1]d\nthrottled_time %d\n", periods, stopped),
	}
	if k.version == 2 {
		files = map[string]string{
			"proc/self/cgroup":          "0::/slice/service\n",
			"proc/self/mountinfo":       "1 0 0:1 / /all ro - cgroup2 cgroup2 rw\n",
			"all/slice/service/cpu.max": "max 100000\n",
			"all/slice/cpu.max":         fmt.Sprintln(k.quotaMicros, 100000),
			"all/slice/cpu.stat":        fmt.Sprintf("nr_periods %d\nnr_throttled %[1]d\nthrottled_usec %d\n", periods, stopped.Microseconds()),
		}
	}
	return fstest.MapFS{name: {Data: []byte(files[name])}}.Open(name)
}

func TestOnlyHeavyThrottlingIsReported(t *testing.T) {
	f := func(name string, l load, after time.Duration, want *Throttling) {
		for _, version := range []int{1, 2} {
			synctest.Test(t, func(t *testing.T) {
				var m CPUMonitor
				go m.Run(t.Context(), kernel{l, version, time.Now()}, slog.New(slog.DiscardHandler))
				time.Sleep(after + time.Second)
				if diff := cmp.Diff(want, m.Throttling()); diff != "" {
					t.Errorf("%s, version %d: %s", name, version, diff)
				}
			})
		}
	}
	starved := load{5000, 10, 950 * time.Millisecond, time.Minute}
	f("starved", starved, time.Minute, &Throttling{0.05, 100})
	f("starting", starved, 10*time.Second, nil)
	f("recovered", starved, 80*time.Second, nil)
	f("bursts", load{50000, 3, 400 * time.Millisecond, time.Hour}, time.Minute, nil)
	f("short stops on many cores", load{800000, 10, 400 * time.Millisecond, time.Hour}, time.Minute, nil)
	f("no limit", load{-1, 10, time.Second, time.Hour}, time.Minute, nil)
}
