package node

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

var asReleased bool

// AsReleased makes a package's tests run the release build, without lock checks. Tests that measure memory or CPU
// need it. Call it from TestMain.
func AsReleased() { asReleased = true }

// RankedTags returns the go command's flag for a build that checks the lock order. CI adds tags, and a build without them would
// compile most packages again.
func RankedTags() string { return "-tags=" + cmp.Or(os.Getenv("RANKED_TAGS"), "ranked") }

// buildFromTree builds the binary under test, with flags and further environment variables.
func buildFromTree(t T, file string, flags []string, env ...string) {
	t.Helper()
	root, err := repositoryRoot()
	must(t, err)
	// Starting from the binary that make linked saves a few seconds. The go command replaces it if it is stale. Use cp,
	// because a file written by this process could be open in another test's child, and would then fail to execute.
	_ = exec.Command("cp", filepath.Join(root, "bin", "barnabas-ranked"), file).Run()
	build := exec.Command("go", slices.Concat([]string{"build", "-o", file}, flags, []string{"./cmd/barnabas"})...)
	build.Dir, build.Env = root, append(os.Environ(), env...)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build ./cmd/barnabas: %v\n%s", err, out)
	}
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
	if file := os.Getenv("BARNABAS_TEST_BINARY"); file != "" {
		return file
	}
	if asReleased {
		return BuildOnce(t, "released", func(file string) { buildFromTree(t, file, nil, "CGO_ENABLED=0") })
	}
	return BuildOnce(t, "ranked", func(file string) { buildFromTree(t, file, []string{RankedTags()}) })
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

// Main runs a package's tests, and removes what they shared, such as the binary that they built.
func Main(m *testing.M) {
	code := m.Run()
	for _, cleanUp := range atExit.calls {
		cleanUp()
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
