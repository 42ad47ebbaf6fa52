//go:build integration

package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// taskPages are the pages whose commands must all be run by a test of this package.
var taskPages = []string{
	"README.md", "deploy.md", "secure.md", "monitor.md", "upgrade.md", "nodes.md", "backup.md", "migrate.md",
	"changes.md", "../tour.md",
}

// notFollowed are the sections of those pages that no test of this package runs, with what they would need.
var notFollowed = map[string]string{
	"Restore from the bucket": "an S3 service",
	"Rehearse a restore":      "an S3 service",
	"Undo a takeover":         "an S3 service",
	"Fail over":               "a second cluster",
	"Fail back":               "a second cluster",
}

// section is the text under one heading.
type section struct {
	commands []command
	settings []string // The key=value lines of its code blocks.
}

// command is a shell command, with the output that the page shows after it.
type command struct{ line, output string }

var (
	commandLine = regexp.MustCompile(`^ {4,}((?:\./)?(?:barnabas|sudo|echo|seq|export|openssl|cat|curl|make|printf|bash|umask|for|install|cp) .*)`)
	settingLine = regexp.MustCompile(`^ {4,}([a-z.]+=\S+)$`)
)

// readPage returns a page's sections by heading.
func readPage(t *testing.T, name string) map[string]*section {
	t.Helper()
	dir := "../../../docs/operating"
	if name == "README.md" {
		dir = "../../.."
	}
	text, err := os.ReadFile(filepath.Join(dir, name))
	must(t, err)
	sections := map[string]*section{}
	var current *section
	var fenced, afterCommand bool
	var hereIndent string // The indentation of the here-document that is being read.
	for line := range strings.SplitSeq(strings.ReplaceAll(string(text), "\\\n", ""), "\n") {
		switch trimmed := strings.TrimSpace(line); {
		case hereIndent != "":
			current.commands[len(current.commands)-1].line += "\n" + strings.TrimPrefix(line, hereIndent)
			if trimmed == "EOF" {
				hereIndent = ""
			}
		case strings.HasPrefix(trimmed, "```"):
			afterCommand, fenced = afterCommand && !fenced, !fenced
		case fenced && afterCommand:
			current.commands[len(current.commands)-1].output += trimmed + "\n"
		case fenced || trimmed == "":
		case strings.HasPrefix(line, "#"):
			current = &section{}
			sections[strings.TrimLeft(line, "# ")] = current
		case commandLine.MatchString(line):
			current.commands, afterCommand = append(current.commands, command{line: trimmed}), true
			if strings.HasSuffix(line, "<<EOF") {
				hereIndent = strings.TrimSuffix(line, trimmed)
			}
		case settingLine.MatchString(line):
			current.settings = append(current.settings, trimmed)
		default:
			afterCommand = false
		}
	}
	return sections
}

// expectedOutput returns a pattern for each line that the real output must have. Of a table only the header is
// compared, and numbers and cluster ids may differ.
func expectedOutput(shown string) (patterns []*regexp.Regexp) {
	for line := range strings.Lines(shown) {
		pattern := strings.Join(strings.Fields(regexp.QuoteMeta(line)), `\s+`)
		pattern = regexp.MustCompile(`[\w-]{22},`).ReplaceAllLiteralString(pattern, `\S+,`)
		pattern = regexp.MustCompile(`[\da-f]{16}\w{6}$`).ReplaceAllLiteralString(pattern, `\w+`) // The ID of an entry of the history.
		patterns = append(patterns, regexp.MustCompile(regexp.MustCompile(`\d+`).ReplaceAllLiteralString(pattern, `\d+`)))
		if pattern != "" && line == strings.ToUpper(line) {
			break
		}
	}
	return patterns
}

// TestEverySectionIsFollowed fails when a page gets a section with commands that no test runs.
func TestEverySectionIsFollowed(t *testing.T) {
	source, err := os.ReadFile("tasks_linux_test.go")
	must(t, err)
	secured, err := os.ReadFile("secured_linux_test.go")
	must(t, err)
	source = append(source, secured...)
	for _, page := range taskPages {
		for heading, s := range readPage(t, page) {
			if len(s.commands) > 0 && notFollowed[heading] == "" && !strings.Contains(string(source), `follow("`+page+`", "`+heading+`"`) {
				t.Errorf("no test follows %q of %s", heading, page)
			}
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
