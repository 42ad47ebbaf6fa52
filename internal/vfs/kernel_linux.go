package vfs

import (
	"fmt"
	"math"
	"os"
	"strconv"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// kernel is what the kernel and the sandbox of this process offer on any file system.
type kernel struct {
	// mincore and cachestat are set if these system calls are allowed, and tell the truth. Linux 6.5 added cachestat.
	mincore, cachestat  bool
	syncfsReportsErrors bool
}

var thisKernel = sync.OnceValue(func() (k kernel) {
	var name unix.Utsname
	k.syncfsReportsErrors = unix.Uname(&name) == nil && syncfsReportsErrors(unix.ByteSliceToString(name.Release[:]))
	mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	isFiltered := mode > 0 || err != nil && err != unix.EINVAL // A kernel without seccomp returns EINVAL.
	_, err = os.Stat("/.dockerenv")
	if !isFiltered || filterReturnsErrors(os.Getenv, err == nil || os.Getpid() == 1) {
		k.mincore = mincoreWorks()
		k.cachestat = unix.Cachestat(math.MaxUint32, &unix.CachestatRange{}, &unix.Cachestat_t{}, 0) == unix.EBADF
	}
	return k
})

// syncfsReportsErrors reports whether a kernel release is 5.17 or later. Since 5.8, syncfs fails if data could not be written.
// Until 5.17 it still succeeded if the file system could not commit its journal or flush the device's cache.
func syncfsReportsErrors(release string) bool {
	var major, minor int
	n, _ := fmt.Sscanf(release, "%d.%d", &major, &minor)
	return n == 2 && (major > 5 || major == 5 && minor >= 17)
}

// filterReturnsErrors reports whether the seccomp filter of this process is known to fail a denied system call instead of
// killing the process, which the kernel does not reveal. The profiles of container runtimes return an error. systemd kills
// unless the unit sets SystemCallErrorNumber, and its @system-service lacks mincore and cachestat.
func filterReturnsErrors(getenv func(string) string, looksLikeContainer bool) bool {
	if declared, err := strconv.ParseBool(getenv("SECCOMP_RETURNS_ERRORS")); err == nil {
		return declared
	}
	isSystemdService := getenv("INVOCATION_ID") != ""
	return !isSystemdService && (looksLikeContainer || getenv("container") != "" || getenv("KUBERNETES_SERVICE_HOST") != "")
}

// mincoreWorks asks about a page that was never touched. gVisor calls every mapped page resident.
func mincoreWorks() bool {
	var resident [1]byte
	return mincore(-1, 0, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS, resident[:]) && resident[0]&1 == 0
}

// mincore maps as many pages as resident has elements, and sets the lowest bit of those that are in memory.
func mincore(fd int, off int64, flags int, resident []byte) (ok bool) {
	length := uintptr(len(resident) * os.Getpagesize())
	address, err := unix.MmapPtr(fd, off, nil, length, unix.PROT_READ, flags)
	if err != nil {
		return false
	}
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(address), length, uintptr(unsafe.Pointer(&resident[0])))
	return unix.MunmapPtr(address, length) == nil && errno == 0
}
