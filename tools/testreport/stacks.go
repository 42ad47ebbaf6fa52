package main

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	goroutine = regexp.MustCompile(`^\s*goroutine \d+ .*\[.*\]:$`)
	// varying is what differs between goroutines that do the same.
	varying = regexp.MustCompile(`\(.*\)$|goroutine \d+|\+?0x[0-9a-f]+`)
)

// distinct shortens a goroutine dump by keeping only the first of each set of identical stacks.
func distinct(output string) string {
	var out, stack, place strings.Builder
	seen, left := map[string]bool{}, 0
	end := func() {
		if stack.Len() > 0 && seen[place.String()] {
			left++
		} else {
			out.WriteString(stack.String())
			seen[place.String()] = true
		}
		stack.Reset()
		place.Reset()
	}
	for line := range strings.Lines(output) {
		text := strings.TrimSpace(line)
		if goroutine.MatchString(text) {
			end()
			stack.WriteString(line)
			continue
		}
		if stack.Len() == 0 {
			out.WriteString(line)
			continue
		}
		stack.WriteString(line)
		place.WriteString(varying.ReplaceAllString(text, "") + "\n")
		if text == "" {
			end()
		}
	}
	end()
	if left > 0 {
		fmt.Fprintf(&out, "(%d more goroutines stand where one of these does)\n", left)
	}
	return out.String()
}
