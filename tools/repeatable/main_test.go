package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The test does not use the installed Go, so that a new version fails only the runs that need the overlay.
func TestOverlayNeedsEveryPattern(t *testing.T) {
	installed, dir := toolchain{t.TempDir(), "go1.99", t.TempDir()}, t.TempDir()
	install := func(all []edit) {
		files := map[string]string{}
		for _, e := range all {
			files[e.file] += strings.Repeat(e.old+"\n", e.count)
			path := filepath.Join(installed.GOROOT, "src", e.file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(files[e.file]), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
	}
	install(edits())
	if err := writeOverlay(installed, dir); err != nil {
		t.Fatal(err)
	}
	install([]edit{{file: "runtime/time.go"}})
	if err := writeOverlay(installed, dir); err == nil || !strings.Contains(err.Error(), "does not fit go1.99: runtime/time.go") {
		t.Errorf("got %v", err)
	}
}
