//go:build integration

package busy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/barnabas-log/barnabas/tests/harness/ledger"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// Three nodes under load share one core with many busy loops. All are slow, so none is demoted or fenced early.
func TestNodesShortOfCPUAreNotDegraded(t *testing.T) {
	const busyLoops, starvation = 40, 10 * time.Second
	nodes := node.StartCluster(t, 3)
	l := ledger.Open(t, 3, node.Seeds(nodes)...)
	l.AwaitVoters(3)
	l.AwaitInSync("before the starvation")
	l.GoesOn("before the starvation")
	for _, n := range nodes {
		confine(t, n.PID())
	}
	stop := startBusyLoops(t, busyLoops)
	l.Hurry(starvation)
	time.Sleep(starvation)
	l.GoesOn("during the starvation")
	stop()
	l.Close()
	verdict := regexp.MustCompile(`.*(node is degraded|it has been silent|its process has crashed).*`)
	for i, n := range nodes {
		for _, line := range verdict.FindAllString(n.Log(), -1) {
			t.Errorf("node %d logged %s", i+1, line)
		}
	}
}

// startBusyLoops starts confined processes, which end with the test at the latest.
func startBusyLoops(t *testing.T, count int) (stop func()) {
	ctx, stop := context.WithCancel(t.Context())
	for range count {
		loop := exec.CommandContext(ctx, "sh", "-c", "while kill -0 $PPID; do :; done")
		if err := loop.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = loop.Wait() })
		confine(t, loop.Process.Pid)
	}
	return stop
}

// confine moves all threads of a process to the first core that the test may use. It also lowers their priority, so that
// the busy loops do not starve other tests.
func confine(t *testing.T, pid int) {
	const niceness = 10
	var allowed, first unix.CPUSet
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err := errors.Join(err, unix.SchedGetaffinity(0, &allowed)); err != nil {
		t.Fatal(err)
	}
	for core := 0; first.Count() == 0; core++ {
		if allowed.IsSet(core) {
			first.Set(core)
		}
	}
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if err := unix.SchedSetaffinity(id, &first); err != nil && !errors.Is(err, unix.ESRCH) {
			t.Fatal(err)
		}
		_ = unix.Setpriority(unix.PRIO_PROCESS, id, niceness) // It may be lower already.
	}
}
