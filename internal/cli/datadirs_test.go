package cli_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// If its data directories are listed in a different order, a broker does not bootstrap a new cluster. It reports the
// right order and changes nothing. It also restores the logs that an earlier release renamed in that situation.
func TestServeRejectsReorderedDataDirectories(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, b, added := filepath.Join(dir, "a"), filepath.Join(dir, "b"), filepath.Join(dir, "new")
	run := func(args ...string) (string, error) {
		cmd := exec.Command("barnabas", args...)
		cmd.Stdin = strings.NewReader("one\ntwo\nthree\nfour\n")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	must := func(args ...string) string {
		t.Helper()
		out, err := run(args...)
		if err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
		return out
	}
	// with runs a broker for the duration of do.
	with := func(dirs []string, do func(broker string)) {
		t.Helper()
		var stop func()
		address := serveProcess(t, func(f func()) { stop = f }, dir, "--data-dir", strings.Join(dirs, ","))
		defer stop()
		do(address)
	}
	complete := func(broker string) {
		t.Helper()
		if got := must("consume", "x", "--from-beginning", "--brokers", broker); strings.Count(got, "\n") != 16 {
			t.Errorf("16 records were written, and there are:\n%s", got)
		}
	}
	rejected := func(want string, dirs ...string) {
		t.Helper()
		out, err := run("serve", "--listen", "127.0.0.1:0", "--http", "off", "--data-dir", strings.Join(dirs, ","))
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("%v: %v, want %q in\n%s", dirs, err, want, out)
		}
	}

	with([]string{a, b}, func(broker string) {
		must("topic", "create", "x", "-p", "4", "--brokers", broker)
		for p := range 4 {
			must("produce", "x", "--partition", fmt.Sprint(p), "--brokers", broker)
		}
	})
	rejected(fmt.Sprintf("start with log.dirs=%s,%s,", a, b), b, a)
	rejected("the metadata log (__cluster_metadata-0) is in none of the data directories", b)
	rejected(fmt.Sprintf("start with log.dirs=%s,%s,%s,", a, added, b), added, a, b)
	if _, err := os.Stat(added); err == nil {
		t.Error("a rejected start created a directory")
	}
	with([]string{a, b}, complete)

	for i, disk := range []string{a, b} {
		logs, err := filepath.Glob(filepath.Join(disk, "x-*"))
		if err != nil || len(logs) != 2 {
			t.Fatal(logs, err)
		}
		for _, log := range logs {
			l, _ := datadir.ParseLogDir(filepath.Base(log))
			if err := os.Rename(log, filepath.Join(disk, datadir.DirName(l.Partition, datadir.Stray, model.UUID{byte(i)}))); err != nil {
				t.Fatal(err)
			}
		}
	}
	second := filepath.Join(b, datadir.MetadataLog)
	if err := os.Mkdir(second, 0o755); err != nil {
		t.Fatal(err)
	}
	rejected("both have a metadata log", a, b)
	if err := os.Rename(second, filepath.Join(dir, "wrong")); err != nil {
		t.Fatal(err)
	}
	with([]string{a, b}, complete)
}
