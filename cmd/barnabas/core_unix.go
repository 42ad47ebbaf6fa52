//go:build unix

package main

import (
	"os"
	"runtime"
	"syscall"
)

// forbidCore keeps keys, passwords and records out of core files. Linux does not heed the limit where cores go to a
// program, so it is also told to leave all memory out. PR_SET_DUMPABLE would do both, but takes /proc/PID/fd and
// /proc/PID/io from those who watch the broker.
func forbidCore() {
	_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) // Everybody may lower a limit.
	if runtime.GOOS == "linux" {
		_ = os.WriteFile("/proc/self/coredump_filter", []byte("0"), 0) // Kernels without core files have none.
	}
}
