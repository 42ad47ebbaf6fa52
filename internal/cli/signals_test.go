package cli_test

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
)

// A broker keeps running when the reader of its log exits, and SIGHUP shuts it down cleanly.
func TestServeSurvivesClosedLogPipe(t *testing.T) {
	path, err := exec.LookPath("barnabas")
	if err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(t.TempDir(), "data")
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	// Under nohup the child would inherit an ignored SIGHUP. It does not inherit a handler.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	cmd := exec.Command(path, "serve", "--data-dir", data, "--listen", "127.0.0.1:0", "--http", "off", "--log-level", "debug")
	cmd.Stdout, cmd.Stderr = write, write
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	write.Close()
	address := readyAddress(t, read)
	read.Close()
	for _, topic := range []string{"a", "b", "c"} { // Each writes log lines to the closed pipe.
		if out, err := exec.Command(path, "topic", "create", topic, "-b", address).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}
	if err := cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("after SIGHUP: %v", err)
	}
	if _, err := os.Stat(filepath.Join(data, datadir.CleanFile)); err != nil {
		t.Errorf("the stop was not clean: %v", err)
	}
}
