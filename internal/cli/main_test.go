package cli_test

import (
	"bufio"
	"bytes"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/internal/test/onecore"
)

// TestMain makes the test binary act as the command too, so that tests run what users run.
func TestMain(m *testing.M) {
	testscript.Main(isolated{m}, map[string]func(){"barnabas": func() { os.Exit(cli.Run(os.Args[1:])) }})
}

// externalBroker is read before isolated clears the environment.
var externalBroker = os.Getenv("BARNABAS_TEST_BROKER")

// isolated runs the tests without the caller's settings, which the commands would otherwise inherit.
type isolated struct{ *testing.M }

func (m isolated) Run() int {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "BARNABAS_") || strings.HasPrefix(name, "KAFKA_") || name == "CLUSTER_ID" {
			os.Unsetenv(name)
		}
	}
	os.Setenv("XDG_CONFIG_HOME", filepath.Join(os.TempDir(), "barnabas-no-such-directory")) // Hides the caller's clusters file.
	os.Setenv("GOGC", "400")                                                                // Most of the thousand child processes then exit before their first garbage collection.
	// These tests mostly wait for timeouts and heartbeats, so the default of one per CPU is too few. -parallel overrides this.
	if err := flag.Set("test.parallel", "12"); err != nil {
		panic(err)
	}
	onecore.CollectLessOften()
	return m.M.Run()
}

// TestScripts runs testdata/script/*.txt, each against its own broker. With BARNABAS_TEST_BROKER=host:port they use that
// broker instead, for example an empty Apache Kafka as the reference.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/script",
		RequireExplicitExec: true,
		Cmds:                map[string]func(*testscript.TestScript, bool, []string){"transaction": scriptTransaction, "registry": scriptRegistry, "hosted": scriptHosted},
		Setup: func(env *testscript.Env) error {
			address := externalBroker
			if address == "" {
				address = scriptBroker(env)
			}
			env.Setenv("BARNABAS_BROKERS", address)
			env.Setenv("GOGC", os.Getenv("GOGC"))
			if strings.Contains(env.WorkDir, "script-mirror") {
				env.Setenv("SOURCE", serveProcess(env.T().(testing.TB), env.Defer, t.TempDir()))
			}
			if strings.Contains(env.WorkDir, "script-copyschemas") {
				env.Setenv("TARGET", serveProcess(env.T().(testing.TB), env.Defer, t.TempDir(), "-o", "http.api.enable=true"))
			}
			// A line that is too large for a small max.message.bytes.
			return os.WriteFile(env.WorkDir+"/big", bytes.Repeat([]byte{'x'}, 200_000), 0o644)
		},
	})
}

// scriptBroker runs a broker until the script is over and returns its address.
func scriptBroker(env *testscript.Env) string {
	var flags []string
	if regexp.MustCompile(`script-(schema$|readonly$|mirrorschemas$|copyschemas)`).MatchString(env.WorkDir) {
		flags = []string{"-o", "http.api.enable=true"}
	}
	return serveProcess(env.T().(testing.TB), env.Defer, env.WorkDir, flags...)
}

// serveProcess starts "barnabas serve" with its data under dir, and returns its address. It calls after to register
// the function that stops the broker.
func serveProcess(t testing.TB, after func(func()), dir string, flags ...string) string {
	path, err := exec.LookPath("barnabas")
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"serve", "--data-dir", filepath.Join(dir, "data"), "--listen", "127.0.0.1:0", "--http", "off", "-o", "durability=os"}
	// The default of 50 partitions for each internal topic only costs time here.
	args = append(args, "-o", "offsets.topic.num.partitions=3", "-o", "transaction.state.log.num.partitions=3")
	cmd := exec.Command(path, append(args, flags...)...)
	var log bytes.Buffer
	cmd.Dir, cmd.Stderr = dir, &log
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	after(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			t.Errorf("the broker ended with %v:\n%s", err, &log)
		}
	})
	address := readyAddress(t, out)
	go func() { _, _ = io.Copy(io.Discard, out) }() // Ends when the broker does.
	return address
}

// readyAddress waits for the line in which a broker reports that it is ready, and returns the address.
func readyAddress(t testing.TB, log io.Reader) string {
	t.Helper()
	var seen strings.Builder
	ready := regexp.MustCompile(`ready on (\S+)`)
	for s := bufio.NewScanner(log); s.Scan(); {
		seen.WriteString(s.Text() + "\n")
		if m := ready.FindStringSubmatch(s.Text()); m != nil {
			return m[1]
		}
	}
	t.Fatalf("the broker did not become ready:\n%s", seen.String())
	return ""
}
