package lint

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Finding is one violation of one rule.
type Finding struct {
	Rule     string
	Location string // A directory, a file, or file:identifier.
	Line     int    // 0 for a whole file or package; the line count for rule "long".
	Message  string
}

// String formats the finding on one line, like a compiler error.
func (f Finding) String() string {
	file, id, _ := strings.Cut(f.Location, ":")
	if f.Line > 0 {
		file = fmt.Sprintf("%s:%d", file, f.Line)
	}
	if id != "" {
		file += ": " + id
	}
	return fmt.Sprintf("%s %s (%s)", file, f.Message, f.Rule)
}

// Check applies every rule.
func Check(t *Tree, layers Layers) []Finding {
	found := slices.Concat(checkLayers(t, layers), checkMachines(t, layers), checkPackages(t), checkFiles(t), checkVariables(t), checkLocks(t))
	slices.SortFunc(found, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Location, b.Location), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Rule, b.Rule), cmp.Compare(a.Message, b.Message))
	})
	return slices.Compact(found)
}

// ApplyExceptions removes the findings that exceptions.txt allows, and adds a finding for each exception that
// matches none.
func ApplyExceptions(found []Finding, exceptions string) ([]Finding, error) {
	for line := range strings.Lines(exceptions) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		limit := 0
		if words[0] == "long" && len(words) > 2 {
			var err error
			if limit, err = strconv.Atoi(words[2]); err != nil {
				return nil, fmt.Errorf("lint: exceptions: long wants a number of lines: %q", line)
			}
			words = slices.Delete(words, 2, 3)
		}
		if len(words) < 3 {
			return nil, fmt.Errorf("lint: exceptions: want RULE PLACE REASON: %q", line)
		}
		before := len(found)
		found = slices.DeleteFunc(found, func(f Finding) bool {
			return f.Rule == words[0] && f.Location == words[1] && (limit == 0 || f.Line <= limit)
		})
		if len(found) == before {
			found = append(found, Finding{"exception", words[1], 0, "has an exception from " + words[0] + " that is unnecessary or too low: internal/test/lint/exceptions.txt"})
		}
	}
	return found, nil
}
