// Repeatable writes an overlay for "go test -overlay" that lets a seed decide everything that the Go runtime otherwise
// leaves to chance. It edits copies of the installed Go's files, so the repository contains none of them.
//
//	repeatable DIR    writes DIR/overlay.json and the files that it names
//
// A program that is built with the overlay runs as usual, unless BARNABAS_RUNTIME_SEED is set. It then also needs
// GOMAXPROCS=1 and GOGC=off. Package internal/test/seeds starts such processes.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: repeatable DIR")
		os.Exit(2)
	}
	installed, err := installedGo()
	if err == nil {
		err = writeOverlay(installed, os.Args[1])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "repeatable:", err)
		os.Exit(1)
	}
}

// toolchain is the part of "go env" that locates the runtime's source.
type toolchain struct{ GOROOT, GOVERSION, GOMODCACHE string }

func installedGo() (installed toolchain, err error) {
	out, err := exec.Command("go", "env", "-json", "GOROOT", "GOVERSION", "GOMODCACHE").Output()
	if err != nil {
		return installed, fmt.Errorf("go env: %w", err)
	}
	err = json.Unmarshal(out, &installed)
	return installed, err
}

func writeOverlay(installed toolchain, dir string) error {
	if strings.HasPrefix(installed.GOROOT, installed.GOMODCACHE+string(filepath.Separator)) {
		return fmt.Errorf("%s is in the module cache, where Go permits no overlay: install it in another directory", installed.GOVERSION)
	}
	files, err := editedFiles(installed)
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	replace := map[string]string{}
	for name, text := range files {
		// The suffix keeps "./..." from taking the directory for a package.
		path := filepath.Join(dir, strings.ReplaceAll(name, "/", "_")+".txt")
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
		replace[filepath.Join(installed.GOROOT, "src", name)] = path
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o644)
}

// editedFiles returns the overlay's files by their path under GOROOT/src.
func editedFiles(installed toolchain) (map[string]string, error) {
	files := map[string]string{"runtime/seeded.go": seededRuntime, "internal/runtime/maps/seeded.go": seededMaps}
	for _, e := range edits() {
		text, isEdited := files[e.file]
		if !isEdited {
			original, err := os.ReadFile(filepath.Join(installed.GOROOT, "src", e.file))
			if err != nil {
				return nil, misfit(installed, err)
			}
			text = string(original)
		}
		if found := strings.Count(text, e.old); found != e.count {
			return nil, misfit(installed, fmt.Errorf("%s contains %q %d times instead of %d", e.file, e.old, found, e.count))
		}
		files[e.file] = strings.ReplaceAll(text, e.old, e.new)
	}
	return files, nil
}

func misfit(installed toolchain, reason error) error {
	return fmt.Errorf("the overlay does not fit %s: %w. Use %s, or adapt tools/repeatable/edits.go", installed.GOVERSION, reason, writtenFor)
}
