// Mutate measures a package's tests. It turns off one condition at a time, and lists those that no test misses.
//
//	mutate [-min PERCENT] [-only PATTERN] [-skip PATTERN] DIR
//
// It compiles all mutants into one test binary, and runs only the tests that reach a mutant, the quickest first. That costs
// far less than a build and a whole test run for each. It changes no file of the package.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"go/build"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
)

type options struct {
	dir        string
	minScore   int
	only, skip *regexp.Regexp
}

func main() {
	o := options{only: new(regexp.Regexp), skip: new(regexp.Regexp)}
	flag.IntVar(&o.minScore, "min", 0, "fail if the tests catch less than this `percentage` of the mutants")
	flag.TextVar(o.only, "only", regexp.MustCompile(""), "try only the mutants whose description matches this `pattern`")
	flag.TextVar(o.skip, "skip", regexp.MustCompile("^$"), "leave out the tests that match this `pattern`")
	if flag.Parse(); flag.NArg() != 1 {
		flag.Usage()
		os.Exit(2)
	}
	o.dir = flag.Arg(0)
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
	s := suite{dir: o.dir, binary: filepath.Join(scratch, "test")}
	mutants, err := s.compile(scratch)
	if err == nil {
		err = s.survey(o.skip)
	}
	if err != nil {
		return err
	}
	tried, caught := 0, 0
	for i, description := range mutants {
		if !o.only.MatchString(description) {
			continue
		}
		if tried++; s.catches(i + 1) {
			caught++
		} else {
			fmt.Fprintln(out, "survives:", description)
		}
	}
	fmt.Fprintf(out, "%s: the tests catch %d of %d mutants\n", o.dir, caught, tried)
	if 100*caught < o.minScore*tried {
		return fmt.Errorf("%s: the score is below %d%%", o.dir, o.minScore)
	}
	return nil
}

// compile builds the test binary, and returns the descriptions of the mutants, whose numbers begin at 1.
func (s *suite) compile(scratch string) (mutants []string, err error) {
	pkg, err := build.ImportDir(s.dir, 0)
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for _, name := range pkg.GoFiles {
		source, err := os.ReadFile(filepath.Join(s.dir, name))
		if err == nil {
			files[name], err = rewrite(name, string(source), &mutants)
		}
		if err != nil {
			return nil, err
		}
	}
	files["mutants.go"] = fmt.Sprintf(switchSource, pkg.Name, len(mutants))
	overlay, err := writeOverlay(scratch, files)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("go", "test", "-C", s.dir, "-c", "-vet", "off", "-overlay", overlay, "-o", s.binary)
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	return mutants, nil
}

func writeOverlay(scratch string, files map[string]string) (path string, err error) {
	replace := map[string]string{}
	for name, text := range files {
		replace[name] = filepath.Join(scratch, name)
		if err := os.WriteFile(replace[name], []byte(text), 0o644); err != nil {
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
