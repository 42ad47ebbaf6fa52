//go:build unix

package process

import (
	"os"
	"runtime"
	"syscall"
)

// DisableCoreDumps keeps keys, passwords and records out of core files. Linux ignores the limit when cores are piped to a
// program, so the coredump filter also excludes all memory. PR_SET_DUMPABLE would do both, but hides /proc/PID/fd
// and /proc/PID/io from monitoring tools.
func DisableCoreDumps() {
	_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}) // Lowering a limit needs no privilege.
	if runtime.GOOS == "linux" {
		_ = os.WriteFile("/proc/self/coredump_filter", []byte("0"), 0) // Kernels without core dumps lack this file.
	}
}
