package process

import (
	"bytes"
	"context"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

// reapDelay leaves a child of this program, such as an AWS credential_process, to the code that waits for its status.
const reapDelay = 2 * time.Second

// ReapOrphans removes zombies until ctx ends, if this is process 1 of a container. That process inherits all orphans,
// such as the pipeline of a health check that has timed out.
func ReapOrphans(ctx context.Context) {
	if os.Getpid() != 1 {
		return
	}
	exited := make(chan os.Signal, 1)
	signal.Notify(exited, syscall.SIGCHLD)
	defer signal.Stop(exited)
	for {
		found := zombies()
		if !backoff.Sleep(ctx, reapDelay) {
			return
		}
		for _, pid := range found {
			_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil) // It may be gone, or have another parent.
		}
		select {
		case <-exited:
		case <-ctx.Done():
			return
		}
	}
}

func zombies() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			if status, _ := os.ReadFile("/proc/" + e.Name() + "/status"); bytes.Contains(status, []byte("\nState:\tZ")) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}
