//go:build integration

package kubernetes

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestHeldNodeIsLiveAndLeavesItsDirectoryAlone(t *testing.T) {
	file, data, address := filepath.Join(t.TempDir(), "hold"), t.TempDir(), node.FreeAddr(t)
	must(t, os.WriteFile(file, nil, 0o600))
	serve := exec.CommandContext(t.Context(), node.Binary(t), "serve", "--data-dir", data, "--listen", "127.0.0.1:0", "--http", address)
	serve.Env = append(os.Environ(), "BARNABAS_HOLD_FILE="+file, "BARNABAS_EXIT_DELAY=1ms")
	must(t, serve.Start())
	awaitStatus := func(path string, want int) {
		t.Helper()
		for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
			if resp, err := http.Get("http://" + address + path); err == nil && resp.Body.Close() == nil && resp.StatusCode == want {
				return
			}
		}
		t.Fatalf("%s does not return %d", path, want)
	}
	awaitStatus("/live", http.StatusOK)
	awaitStatus("/metrics", http.StatusServiceUnavailable)
	if files, err := os.ReadDir(data); err != nil || len(files) > 0 {
		t.Errorf("the data directory has %v: %v", files, err)
	}
	must(t, os.Remove(file))
	awaitStatus("/ready/in-sync", http.StatusOK)
	must(t, serve.Process.Signal(os.Interrupt))
	must(t, serve.Wait())
}

func TestCheckRejectsAMistypedExitDelay(t *testing.T) {
	out, err := exec.Command("env", "BARNABAS_EXIT_DELAY=6", node.Binary(t), "serve", "--check").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "is not a duration") {
		t.Errorf("%v: %s", err, out)
	}
}
