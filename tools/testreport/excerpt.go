package main

import (
	"regexp"
	"slices"
	"strings"
)

const (
	longOutput    = 100 // An output with more lines gets an excerpt.
	firstMessages = 4
	lastMessages  = 12
	messageLines  = 3
	lineLength    = 600
)

// messageStart matches the first line of what a test logs, and of a panic.
var messageStart = regexp.MustCompile(`^\s*(\w+\.go:\d+: |panic: |fatal error: )`)

// excerpt repeats the first and the last messages of a long output. Brokers' logs and goroutine dumps follow the
// message that names the cause, progress messages may precede it, and CI services often show only the end.
func excerpt(output string) string {
	if strings.Count(output, "\n") <= longOutput {
		return ""
	}
	var messages []string
	linesLeft := 0
	for line := range strings.Lines(output) {
		if messageStart.MatchString(line) {
			messages, linesLeft = append(messages, ""), messageLines
		}
		if linesLeft > 0 {
			linesLeft--
			line = strings.TrimSuffix(line, "\n")
			messages[len(messages)-1] += line[:min(len(line), lineLength)] + "\n"
		}
	}
	if len(messages) == 0 {
		return ""
	}
	if len(messages) > firstMessages+lastMessages {
		messages = slices.Replace(messages, firstMessages, len(messages)-lastMessages, "...\n")
	}
	return "The messages in that output:\n" + strings.Join(messages, "")
}
