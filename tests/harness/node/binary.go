package node

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// binary is built once per test program; the go command's cache makes that
// cheap.
var binary struct {
	released bool
	once     sync.Once
	file     string
	err      error
}

// AsReleased makes a package's tests run the release build, without lock checks. Tests that measure memory or CPU
// need it. Call it from TestMain.
func AsReleased() { binary.released = true }

func built() (string, error) {
	binary.once.Do(func() {
		if file := os.Getenv("BARNABAS_TEST_BINARY"); file != "" {
			binary.file = file
			return
		}
		root, err := repositoryRoot()
		if err != nil {
			binary.err = err
			return
		}
		dir, err := os.MkdirTemp("", "barnabas-tests-")
		if err != nil {
			binary.err = err
			return
		}
		binary.file = filepath.Join(dir, "barnabas")
		tags, env := "ranked", os.Environ()
		if binary.released {
			tags, env = "", append(env, "CGO_ENABLED=0")
		}
		// Starting from the binary that make linked saves each package a few seconds. The go command replaces it if
		// it is stale. Use cp, because a file written by this process could be open in another test's child, and
		// would then fail to execute.
		_ = exec.Command("cp", filepath.Join(root, "bin", "barnabas-ranked"), binary.file).Run()
		build := exec.Command("go", "build", "-tags", tags, "-o", binary.file, "./cmd/barnabas")
		build.Dir, build.Env = root, env
		if out, err := build.CombinedOutput(); err != nil {
			binary.err = fmt.Errorf("go build ./cmd/barnabas: %w\n%s", err, out)
		}
	})
	return binary.file, binary.err
}

func repositoryRoot() (string, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	return filepath.Dir(filepath.Dir(string(module))), nil // The module is tests/go.mod.
}

// Binary returns the path of the binary, for tests that run commands other than serve.
func Binary(t T) string {
	t.Helper()
	file, err := built()
	if err != nil {
		t.Fatal(err)
	}
	return file
}

var atExit struct {
	sync.Mutex
	calls []func()
}

// AtExit lets [Main] clean up something that several tests share.
func AtExit(cleanUp func()) {
	atExit.Lock()
	defer atExit.Unlock()
	atExit.calls = append(atExit.calls, cleanUp)
}

// Main runs a package's tests, and removes the binary that they built and what they shared.
func Main(m *testing.M) {
	code := m.Run()
	for _, cleanUp := range atExit.calls {
		cleanUp()
	}
	if binary.file != "" && os.Getenv("BARNABAS_TEST_BINARY") == "" {
		_ = os.RemoveAll(filepath.Dir(binary.file))
	}
	os.Exit(code)
}

// Missing fails a test because a tool is missing. Build tags select the tests, so none is skipped because of the
// machine.
func Missing(t *testing.T, what string) {
	t.Helper()
	t.Fatalf("%s is missing; .ci/run installs what the integration tests need", what)
}

// Tool returns the path of a program, or fails the test.
func Tool(t *testing.T, name string) string {
	t.Helper()
	file, err := exec.LookPath(name)
	if err != nil {
		Missing(t, name)
	}
	return file
}

// RunTool runs a program that must succeed, and returns all of its output.
func RunTool(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(Tool(t, name), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func must(t T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
