package node

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// BuildAgainst builds the main package in dir against the Go packages of a commit, and returns the binary. It uses the working tree if
// commit is "", or if the clone lacks the commit, as [Released] does.
func BuildAgainst(t *testing.T, commit, dir string) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "program")
	root, err := repositoryRoot()
	must(t, err)
	if commit != "" && exec.Command("git", "-C", root, "cat-file", "-e", commit+"^{commit}").Run() != nil {
		t.Logf("the clone has no commit %s: today's release takes its place", commit)
		commit = ""
	}
	if commit == "" {
		RunTool(t, "go", "build", "-C", dir, "-buildvcs=false", RankedTags(), "-ldflags=-w", "-o", file, ".")
		return file
	}
	// With the flags of Released, the build cache has most packages already.
	source := filepath.Join(checkOut(t, root, commit), "program")
	must(t, os.CopyFS(source, os.DirFS(dir)))
	RunTool(t, "env", "GOWORK=off", "go", "build", "-C", source, "-buildvcs=false", unoptimized, "-ldflags=-w", "-o", file, ".")
	return file
}
