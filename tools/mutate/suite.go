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

const (
	// A test that takes at least slowTest tries groupSize mutants in one run. Most mutants that get this far survive it.
	slowTest  = 100 * time.Millisecond
	groupSize = 8
	// surveyLimit is the CPU time that a test may take without a mutant.
	surveyLimit = 10 * time.Minute
)

// binary is a package's test binary with mutants.
type binary struct{ dir, path string }

// run limits the CPU time, because on a busy machine a timeout would pass for a caught mutant.
func (b binary) run(mutants []int, limit time.Duration, args ...string) (output string, took time.Duration, err error) {
	limited := fmt.Sprintf(`ulimit -t %.0f && exec "$0" "$@"`, limit.Seconds())
	cmd := exec.Command("sh", append([]string{"-c", limited, b.path}, args...)...)
	cmd.Dir = b.dir
	cmd.Env = append(os.Environ(), "MUTANTS="+strings.Trim(fmt.Sprint(mutants), "[]"), "GOMAXPROCS=1", "GOGC=400", "RAPID_NOFAILFILE=true")
	out, err := cmd.CombinedOutput()
	if err == nil {
		took = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return string(out), took, err
}

// test is a test or a subtest, and its run without a mutant.
type test struct {
	binary
	name, output string
	took         time.Duration
}

func (t test) pattern() string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(t.name), "/", "$/^") + "$"
}

// survey runs each test without a mutant, to learn which ones it reaches.
func (b binary) survey(skip *regexp.Regexp) (tests []test, err error) {
	list, _, err := b.run([]int{0}, surveyLimit, "-test.list", "^(Test|Fuzz)")
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, list)
	}
	for names := strings.Fields(list); len(names) > 0; names = names[1:] {
		t := test{binary: b, name: names[0]}
		if skip.MatchString(t.name) {
			continue
		}
		if t.output, t.took, err = b.run(nil, surveyLimit, "-test.run", t.pattern(), "-test.v"); err != nil {
			return nil, fmt.Errorf("%s fails without a mutant: %s", t.name, t.output)
		}
		if tests = append(tests, t); t.took >= slowTest { // A quick subtest may catch most of its mutants.
			for _, sub := range regexp.MustCompile(`=== RUN +(`+regexp.QuoteMeta(t.name)+`/\S+)`).FindAllStringSubmatch(t.output, -1) {
				names = append(names, sub[1])
			}
		}
	}
	return tests, nil
}

// survivors returns the mutants that no test catches.
func survivors(tests []test, mutants []int) []int {
	slices.SortFunc(tests, func(a, b test) int { return cmp.Compare(a.took, b.took) })
	for _, t := range tests {
		for _, group := range t.groups(mutants) {
			caught := t.catch(group)
			mutants = slices.DeleteFunc(mutants, func(m int) bool { return slices.Contains(caught, m) })
		}
	}
	return mutants
}

// groups divides the mutants that the test reaches. Neighbours get different groups, because one could hide the other.
func (t test) groups(mutants []int) [][]int {
	reached := slices.DeleteFunc(slices.Clone(mutants), func(m int) bool { return !strings.Contains(t.output, fmt.Sprintln("reached mutant", m)) })
	groups := make([][]int, len(reached))
	if t.took >= slowTest {
		groups = groups[:(len(reached)+groupSize-1)/groupSize]
	}
	for i, m := range reached {
		groups[i%len(groups)] = append(groups[i%len(groups)], m)
	}
	return groups
}

// catch returns the mutants that make the test fail or spin. Each has done so alone, so a group cannot raise the score.
func (t test) catch(group []int) []int {
	switch _, _, err := t.run(group, 2*time.Second+5*t.took, "-test.run", t.pattern(), "-test.failfast"); {
	case err == nil:
		return nil
	case len(group) == 1:
		return group
	}
	return slices.Concat(t.catch(group[:len(group)/2]), t.catch(group[len(group)/2:]))
}
