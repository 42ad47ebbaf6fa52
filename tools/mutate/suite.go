package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"
)

// suite is a test binary with mutants.
type suite struct {
	dir, binary string
	tests       []test // The quickest is first.
}

type test struct {
	name, output string
	took         time.Duration
}

func (s *suite) run(mutant int, args ...string) (string, error) {
	cmd := exec.Command(s.binary, args...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), fmt.Sprint("MUTANT=", mutant), "RAPID_NOFAILFILE=true")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// survey runs each test without a mutant, to learn which ones it reaches.
func (s *suite) survey(skip *regexp.Regexp) error {
	list, err := s.run(-1, "-test.list", "^(Test|Fuzz)")
	if err != nil {
		return fmt.Errorf("%w: %s", err, list)
	}
	for _, name := range slices.DeleteFunc(strings.Fields(list), skip.MatchString) {
		began := time.Now()
		output, err := s.run(0, "-test.run", "^"+name+"$")
		if err != nil {
			return fmt.Errorf("%s fails without a mutant: %s", name, output)
		}
		s.tests = append(s.tests, test{name, output, time.Since(began)})
	}
	slices.SortFunc(s.tests, func(a, b test) int { return cmp.Compare(a.took, b.took) })
	return nil
}

// catches reports whether a test fails for a mutant, or no longer ends.
func (s *suite) catches(mutant int) bool {
	return slices.ContainsFunc(s.tests, func(t test) bool {
		if !strings.Contains(t.output, fmt.Sprintln("reached mutant", mutant)) {
			return false
		}
		_, err := s.run(mutant, "-test.run", "^"+t.name+"$", "-test.failfast", "-test.timeout", fmt.Sprint(5*time.Second+10*t.took))
		return err != nil
	})
}
