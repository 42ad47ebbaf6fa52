// Mutate measures a package's tests. It turns off one condition at a time, and lists those that no test misses.
//
//	mutate [-min PERCENT] [-only PATTERN] [-skip PATTERN] DIR [DIR...]
//
// The first directory is mutated, and the tests of all count. Its testdata/equivalent-mutants.txt lists the mutants that
// change no result, below comments that say why.
//
// It compiles all mutants into one test binary, and runs only the tests that reach a mutant, the quickest first. That costs
// far less than a build and a whole test run for each. It changes no file of the package.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/build"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

type options struct {
	dirs       []string
	minScore   int
	only, skip *regexp.Regexp
}

func main() {
	o := options{only: new(regexp.Regexp), skip: new(regexp.Regexp)}
	flag.IntVar(&o.minScore, "min", 100, "fail if the tests catch less than this `percentage` of the mutants")
	flag.TextVar(o.only, "only", regexp.MustCompile(""), "try only the mutants whose description matches this `pattern`")
	flag.TextVar(o.skip, "skip", regexp.MustCompile("^$"), "leave out the tests that match this `pattern`")
	if flag.Parse(); flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}
	o.dirs = flag.Args()
	if err := measure(o, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func measure(o options, out io.Writer) error {
	scratch, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	dir := o.dirs[0]
	overlay, descriptions, err := instrument(dir, scratch)
	if err != nil {
		return err
	}
	mutants, err := o.choose(descriptions)
	if err != nil {
		return err
	}
	tests, err := o.compile(overlay, scratch)
	if err != nil {
		return err
	}
	tried, left := len(mutants), survivors(tests, mutants)
	for _, m := range left {
		fmt.Fprintln(out, "survives:", descriptions[m-1])
	}
	fmt.Fprintf(out, "%s: the tests catch %d of %d mutants\n", dir, tried-len(left), tried)
	if 100*(tried-len(left)) < o.minScore*tried {
		return fmt.Errorf("%s: the score is below %d%%", dir, o.minScore)
	}
	return nil
}

// choose returns the numbers of the mutants to try, which begin at 1.
func (o options) choose(descriptions []string) (mutants []int, err error) {
	path := filepath.Join(o.dirs[0], "testdata", "equivalent-mutants.txt")
	list, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	equivalent := strings.Split(string(list), "\n")
	for _, line := range equivalent {
		if line != "" && line[0] != '#' && !slices.Contains(descriptions, line) {
			return nil, fmt.Errorf("%s: there is no mutant %q", path, line)
		}
	}
	for i, d := range descriptions {
		if o.only.MatchString(d) && !slices.Contains(equivalent, d) {
			mutants = append(mutants, i+1)
		}
	}
	return mutants, nil
}

// compile builds a test binary for each directory, and returns their tests.
func (o options) compile(overlay, scratch string) (all []test, err error) {
	for i, dir := range o.dirs {
		b := binary{dir, filepath.Join(scratch, fmt.Sprint("test", i))}
		if out, err := exec.Command("go", "test", "-c", "-vet", "off", "-overlay", overlay, "-o", b.path, "./"+dir).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%w: %s", err, out)
		}
		tests, err := b.survey(o.skip)
		if err != nil {
			return nil, err
		}
		all = append(all, tests...)
	}
	return all, nil
}

// instrument writes an overlay with all mutants of a package, and returns their descriptions.
func instrument(dir, scratch string) (overlay string, mutants []string, err error) {
	pkg, err := build.ImportDir(dir, 0)
	if err != nil {
		return "", nil, err
	}
	files := map[string]string{}
	for _, name := range pkg.GoFiles {
		source, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil {
			files[name], err = rewrite(name, string(source), &mutants)
		}
		if err != nil {
			return "", nil, err
		}
	}
	files["mutants.go"] = fmt.Sprintf(switchSource, pkg.Name, len(mutants))
	overlay, err = writeOverlay(dir, scratch, files)
	return overlay, mutants, err
}

func writeOverlay(dir, scratch string, files map[string]string) (path string, err error) {
	replace := map[string]string{}
	for name, text := range files {
		replace[filepath.Join(dir, name)] = filepath.Join(scratch, name)
		if err := os.WriteFile(filepath.Join(scratch, name), []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path = filepath.Join(scratch, "overlay.json")
	return path, os.WriteFile(path, overlay, 0o644)
}
