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
	finalMessages = 3 // How many messages of each failed test the summary repeats.
	messageLines  = 3
	raceLines     = 13 // A heading and six frames.
	lineLength    = 600
)

// messageStart matches the first line of what a test logs, and of a panic.
var messageStart = regexp.MustCompile(`^\s*(\w+\.go:\d+: |panic: |fatal error: )`)

// dumpStart matches the messages with which the harnesses add a log or goroutines to a failure, and the lines that a
// node logs to the test's output.
var dumpStart = regexp.MustCompile(`^\s*\w+\.go:\d+: (the )?(log of |broker's (log|goroutines)).*:\n|^ {0,4}time=`)

// ownMessages returns the first lines of each message in a test's output, without the brokers' dumps.
func ownMessages(output string) (messages []string) {
	linesLeft := 0
	for line := range strings.Lines(output) {
		switch {
		case dumpStart.MatchString(line), strings.HasPrefix(strings.TrimSpace(line), "--- FAIL"):
			linesLeft = 0
		case messageStart.MatchString(line):
			messages, linesLeft = append(messages, ""), messageLines
		}
		if linesLeft > 0 {
			linesLeft--
			line = strings.TrimSuffix(line, "\n")
			messages[len(messages)-1] += line[:min(len(line), lineLength)] + "\n"
		}
	}
	return messages
}

// excerpt repeats the first and the last messages of a long output. Brokers' logs and goroutine dumps follow the
// message that names the cause, progress messages may precede it, and CI services often show only the end.
func excerpt(output string) string {
	messages := ownMessages(output)
	if strings.Count(output, "\n") <= longOutput || len(messages) == 0 {
		return ""
	}
	if len(messages) > firstMessages+lastMessages {
		messages = slices.Replace(messages, firstMessages, len(messages)-lastMessages, "...\n")
	}
	return "The messages in that output:\n" + strings.Join(messages, "")
}

// ending returns the last messages of a test, which usually name the cause of its failure, after its first data race.
func ending(output string) string {
	messages := ownMessages(output)
	return firstRace(output) + strings.Join(messages[max(0, len(messages)-finalMessages):], "")
}

// firstRace returns the top of the stacks of both accesses in the race detector's first report, if there is one.
func firstRace(output string) string {
	const heading = "WARNING: DATA RACE\n"
	_, report, found := strings.Cut(output, heading)
	if !found {
		return ""
	}
	stacks := regexp.MustCompile(`\n\s*\n`).Split(report, 3)
	var top []string
	for _, stack := range stacks[:min(len(stacks), 2)] {
		lines := strings.Split(stack, "\n")
		top = append(top, lines[:min(len(lines), raceLines)]...)
	}
	return heading + strings.Join(top, "\n") + "\n"
}
