//go:build integration

// Package growth tests a broker at ten times the usual sizes: all data survives a kill, and cost grows about
// linearly.
package growth

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) {
	node.AsReleased()
	node.Main(m)
}

var measure = flag.Bool("measure", false, "print what ten times the work costs, in place of a test")

// Each workload runs once, at a size that suits CI, or with BARNABAS_SLOW at the size that a broker must support.
func TestLargeWorkloadsSurviveKill(t *testing.T) {
	if *measure {
		growth(t)
		return
	}
	for _, w := range workloads() {
		t.Run(w.name, func(t *testing.T) {
			n := w.usual
			if os.Getenv("BARNABAS_SLOW") != "" {
				n = w.large
			}
			run(t, w, n)
		})
	}
}

// growth prints how costs grow. It asserts nothing: machines differ.
func growth(t *testing.T) {
	fmt.Printf("%-26s %8s %10s %10s %10s %14s\n", "", "", "work", "start", "memory", "idle")
	for _, w := range workloads() {
		less, more := run(t, w, w.large/10), run(t, w, w.large)
		for _, c := range []cost{less, more} {
			fmt.Printf("%-26s %8d %10s %10s %7d MB %4.1f%% of a core\n",
				w.name, c.n, c.work.Round(time.Millisecond), c.start.Round(time.Millisecond), c.memory>>20, 100*c.idle)
		}
		fmt.Printf("%-26s %8s %9.1f× %9.1f× %9.1f×\n", "", "", ratio(more.work, less.work), ratio(more.start, less.start), ratio(more.memory, less.memory))
	}
}

func ratio[N ~int64](a, b N) float64 { return float64(a) / float64(max(b, 1)) }

// cost holds a workload's duration, the startup time after a kill, and the broker's memory (for connections, while
// they are open). For large sizes it includes the idle CPU share.
type cost struct {
	n           int
	work, start time.Duration
	memory      int64
	idle        float64
}

func run(t *testing.T, w workload, n int) cost {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	s := &fixture{T: t, ctx: ctx, node: node.Start(t, "durability=os", "log.initial.task.delay.ms=3600000",
		"group.consumer.max.session.timeout.ms=3600000", "group.consumer.session.timeout.ms=3600000")}
	s.reconnect()
	defer func() { s.kgo.Close() }()
	c := cost{n: n}
	began := time.Now()
	w.do(s, n)
	c.work, c.memory = time.Since(began), s.memory()
	s.node.Kill()
	began = time.Now()
	s.node.Again()
	c.start = time.Since(began)
	s.reconnect()
	w.check(s, n)
	c.memory = max(c.memory, s.memory())
	if n >= w.large/10 {
		c.idle = s.idle()
	}
	return c
}

// maxIdleCPU is the share of a core that an idle broker may use, whatever it stores.
const maxIdleCPU = 0.05

// idle waits until the broker is idle and returns its CPU share. It writes checkpoints and recovery points twice in
// ten seconds. After a start with very many logs it must first checkpoint them all, which takes minutes on a busy
// machine.
func (s *fixture) idle() (share float64) {
	if runtime.GOOS != "linux" {
		return 0 // Process CPU time is not available.
	}
	for range 30 {
		before, began := s.node.CPU(), time.Now()
		time.Sleep(10 * time.Second)
		if share = float64(s.node.CPU()-before) / float64(time.Since(began)); share <= maxIdleCPU {
			return share
		}
	}
	s.Errorf("the idle broker uses %.0f%% of a core", 100*share)
	return share
}

// memory returns the broker's resident memory in bytes.
func (s *fixture) memory() int64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.node.PID()))
	if err != nil {
		return 0 // Not Linux.
	}
	var kb int64
	_, after, _ := strings.Cut(string(status), "VmRSS:")
	_, _ = fmt.Sscan(after, &kb)
	return kb << 10
}
