//go:build integration

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// The start scripts of Testcontainers for Go and Python source bash-config, and stay process 1.
func TestStartScriptPassesOnSIGTERM(t *testing.T) {
	t.Parallel()
	const script = `. ../../../tools/release/compatible/etc/confluent/docker/bash-config; "$@"; true`
	for _, posix := range []string{"+o", "-o"} {
		data := t.TempDir()
		cmd := exec.Command("bash", append([]string{posix, "posix", "-c", script, "bash", node.Binary(t)}, node.Serve{Data: data}.Args()...)...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
		shell := start(t, cmd)
		awaitReady(t, shell)
		_ = shell.Stop(time.Minute) // The shell's exit status reports the signal.
		_, err := os.Stat(filepath.Join(data, ".kafka_cleanshutdown"))
		must(t, err)
	}
}
