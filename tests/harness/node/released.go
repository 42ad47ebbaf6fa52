package node

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Released returns the binary of a commit, for [Node.Program]. It is built from the Git history once, and all test
// programs share it. The build may download modules, so call Released before [OwnNetwork] too.
//
// In a clone without that commit, it returns "", the binary under test. An upgrade is then only a rolling restart.
func Released(t *testing.T, commit string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	dir := filepath.Join(cache, "barnabas", "released")
	file := filepath.Join(dir, commit)
	if strings.Contains(os.Getenv("GOFLAGS"), "-overlay") { // A build by tools/later has a shifted clock, and must not be cached.
		file = filepath.Join(t.TempDir(), commit)
	}
	if exists(file) {
		return file
	}
	root, err := repositoryRoot()
	must(t, err)
	if err := exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Logf("the clone has no commit %s: today's release takes its place", commit)
		return ""
	}

	// All commits share one lock, because concurrent builds would each compile their common dependencies.
	must(t, os.MkdirAll(dir, 0o755))
	lock, err := os.Create(filepath.Join(dir, "lock"))
	must(t, err)
	defer lock.Close()
	must(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	if !exists(file) {
		buildCommit(t, root, commit, file)
	}
	return file
}

func buildCommit(t *testing.T, root, commit, file string) {
	t.Helper()
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	RunTool(t, "git", "-C", root, "archive", "-o", archive, commit)
	RunTool(t, "tar", "-C", source, "-xf", archive)
	const unoptimized = "-gcflags=github.com/barnabas-log/barnabas/...=-N -l -dwarf=false" // It halves the time to compile.
	// An interrupted build must not leave a file with the final name.
	partial := file + ".partial"
	must(t, os.RemoveAll(partial))
	RunTool(t, "env", "GOWORK=off", "go", "build", "-C", source, "-buildvcs=false", unoptimized, "-ldflags=-w", "-o", partial, "./cmd/barnabas")
	must(t, os.Rename(partial, file))
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
