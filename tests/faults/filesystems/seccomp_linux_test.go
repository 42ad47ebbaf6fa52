//go:build integration

package filesystems

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// filterVariable holds the program of a seccomp filter, for execUnderFilter.
const filterVariable = "SECCOMP_TEST_FILTER"

// execUnderFilter replaces this process with the command in its arguments, if the environment has a filter for it.
func execUnderFilter() {
	var program []unix.SockFilter
	if json.Unmarshal([]byte(os.Getenv(filterVariable)), &program) != nil {
		return
	}
	runtime.LockOSThread() // The filter belongs to the thread that installs it.
	err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	if err == nil {
		filter := &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
		if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(filter))); errno != 0 {
			log.Fatal(errno)
		}
		err = unix.Exec(os.Args[1], os.Args[1:], os.Environ())
	}
	log.Fatal(err)
}

// systemCallNumbers returns the system calls of this architecture, from the C headers.
func systemCallNumbers(t *testing.T) map[string]uint32 {
	cmd := exec.Command(node.Tool(t, "gcc"), "-E", "-dM", "-")
	cmd.Stdin = strings.NewReader("#include <sys/syscall.h>")
	macros, err := cmd.Output()
	must(t, err)
	numbers := map[string]uint32{"cachestat": unix.SYS_CACHESTAT} // It may be newer than the headers.
	for _, m := range regexp.MustCompile(`__NR(?:3264)?_(\w+) (\d+)`).FindAllStringSubmatch(string(macros), -1) {
		n, err := strconv.ParseUint(m[2], 10, 32)
		must(t, err)
		numbers[m[1]] = uint32(n)
	}
	return numbers
}

// expand replaces systemd's groups of system calls with their members.
func expand(t *testing.T, names ...string) (calls []string) {
	for _, name := range names {
		if !strings.HasPrefix(name, "@") {
			calls = append(calls, name)
			continue
		}
		for _, m := range regexp.MustCompile(`(?m)^ +([@\w-]+)$`).FindAllStringSubmatch(node.RunTool(t, "systemd-analyze", "syscall-filter", name), -1) {
			calls = append(calls, expand(t, m[1])...)
		}
	}
	return calls
}

// filtered returns a program that runs the broker with an environment, and applies an action to all but the allowed calls.
func filtered(t *testing.T, numbers map[string]uint32, allowed []string, action uint32, env string) string {
	program := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // Load the number of the call.
	for _, name := range allowed {
		if number, exists := numbers[name]; exists {
			program = append(program,
				unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: number, Jf: 1}, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
		}
	}
	encoded, err := json.Marshal(append(program, unix.SockFilter{Code: unix.BPF_RET, K: action}))
	self, selfErr := os.Executable()
	script := filepath.Join(t.TempDir(), "barnabas")
	text := fmt.Sprintf("#!/bin/sh\nexec env -i %s %s='%s' '%s' '%s' \"$@\"\n", env, filterVariable, encoded, self, node.Binary(t))
	must(t, err, selfErr, os.WriteFile(script, []byte(text), 0o755))
	return script
}

func TestSeccompFilters(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	const kill, deny = unix.SECCOMP_RET_KILL_PROCESS, unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)
	unit, err := os.ReadFile("../../../deploy/barnabas.service")
	must(t, err)
	setting := func(name string) (values []string) {
		for _, m := range regexp.MustCompile(`(?m)^`+name+`=(.*)$`).FindAllSubmatch(unit, -1) {
			values = append(values, strings.Fields(string(m[1]))...)
		}
		return values
	}
	numbers, shipped, v := systemCallNumbers(t), expand(t, setting("SystemCallFilter")...), newVolume(t, "ext4")
	f := func(name string, allowed []string, action uint32, env string, seesCache bool) {
		program := filtered(t, numbers, allowed, action, env) // A script cannot be run while a parallel test's fork has it open.
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := node.New(t, "log.level=debug")
			n.Program, n.Data = program, v.path(name)
			n.Again()
			awaitLog(t, n, "page cache visible: "+map[bool]string{true: "yes", false: "no"}[seesCache])
			n.Stop()
			n.Set()
			exercise(t, n)
		})
	}
	f("system-service", expand(t, "@system-service"), kill, "INVOCATION_ID=1", false)
	// The unit only denies other calls. Killing instead shows that the broker makes none.
	f("shipped-unit", shipped, kill, "INVOCATION_ID=1 "+strings.Join(setting("Environment"), " "), true)
	// Container runtimes deny calls with an error, and their older profiles lack the newer calls.
	for _, denied := range [][]string{
		{"cachestat"}, {"cachestat", "preadv2"}, {"mincore"}, {"syncfs"}, {"sync_file_range"}, {"fallocate"}, {"fadvise64"}, {"statx"}, {"sendfile"},
	} {
		allowed := slices.DeleteFunc(slices.Clone(shipped), func(name string) bool { return slices.Contains(denied, name) })
		f("without-"+strings.Join(denied, "-"), allowed, deny, "container=test", denied[0] != "mincore")
	}
}
