package kafka

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed java
var ownSources embed.FS

// Classes compiles Java files of the current directory against a class path, and returns the directory of the classes.
// A compiler run costs seconds, so the classes are kept beside the jars, under the hash of the sources.
func Classes(c ClassPath, files ...string) (dir string, err error) {
	return compile(c, os.DirFS("."), files...)
}

func compile(c ClassPath, from fs.FS, files ...string) (string, error) {
	jars, err := Jars(c)
	if err != nil {
		return "", err
	}
	javac, err := exec.LookPath("javac")
	if err == nil {
		javac, err = filepath.EvalSymlinks(javac) // Its real path tells one JDK from another.
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrMissing, err)
	}
	hash, sources := sha256.New(), map[string][]byte{}
	fmt.Fprintln(hash, javac, jars)
	for _, file := range files {
		text, err := fs.ReadFile(from, file)
		if err != nil {
			return "", fmt.Errorf("kafka: %w", err)
		}
		fmt.Fprintln(hash, file, string(text))
		sources[filepath.Base(file)] = text
	}
	dir := filepath.Join(filepath.Dir(jars), "classes", fmt.Sprintf("%.12x", hash.Sum(nil)))
	return dir, fillOnce(dir, dir, func() error { return runCompiler(javac, jars, dir, sources) })
}

func runCompiler(javac, jars, dir string, sources map[string][]byte) error {
	cmd := exec.Command(javac, append(SmallJVM().ForCompiler(), "-proc:none", "-d", dir, "-cp", filepath.Join(jars, "*"))...)
	for name, text := range sources {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, text, 0o644); err != nil {
			return fmt.Errorf("kafka: %w", err)
		}
		cmd.Args = append(cmd.Args, file)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("kafka: %s: %w\n%s", strings.Join(cmd.Args, " "), err, out)
	}
	return nil
}

// ForCompiler returns the options in the form that javac passes on to its JVM.
func (j JVM) ForCompiler() (options []string) {
	for _, o := range j {
		options = append(options, "-J"+o)
	}
	return options
}
