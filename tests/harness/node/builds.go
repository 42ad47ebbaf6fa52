package node

import (
	"os"
	"path/filepath"
	"sync"

	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// builds is the directory for binaries that are built from the tree. The go command does not cache what it links, so make
// gives all packages of a run one empty directory. Otherwise each test program has its own.
var builds struct {
	once sync.Once
	dir  string
	err  error
}

// BuildOnce returns the path of a variant of the binary. It calls build, which must write a file, unless another test of the
// run has done so.
func BuildOnce(t T, variant string, build func(file string)) string {
	t.Helper()
	builds.once.Do(func() {
		builds.dir = os.Getenv("TESTED_BINARIES")
		if builds.dir == "" {
			builds.dir, builds.err = os.MkdirTemp("", "barnabas-tests-")
			AtExit(func() { _ = os.RemoveAll(builds.dir) })
		}
	})
	must(t, builds.err)
	file := filepath.Join(builds.dir, variant, "barnabas")
	buildUnlessExists(t, file, build)
	return file
}

// buildUnlessExists runs one build at a time for the files of a directory, also across processes.
func buildUnlessExists(t T, file string, build func(partial string)) {
	t.Helper()
	if exists(file) {
		return
	}
	lock, err := process.LockDir(filepath.Dir(file))
	must(t, err)
	defer lock.Close()
	if exists(file) {
		return
	}
	partial := file + ".partial" // An interrupted build must not leave a file with the final name.
	must(t, os.RemoveAll(partial))
	build(partial)
	must(t, os.Rename(partial, file))
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
