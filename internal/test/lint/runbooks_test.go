package lint

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func TestEveryAlertLinksToItsRunbook(t *testing.T) {
	const page = "docs/operating/runbooks.md"
	link := regexp.MustCompile(`runbook_url: https://` + Module + `/blob/main/` + page + `#(\S+)`)
	sections := strings.Split(read(t, "../../../"+page), "\n#")
	for _, rule := range strings.Split(read(t, "../../../deploy/alerts.yml")+read(t, "../../../deploy/alerts-dafka.yml"), "- alert: ")[1:] {
		name, anchor, isExplained := strings.Fields(rule)[0], link.FindStringSubmatch(rule), false
		for _, section := range sections {
			isExplained = isExplained || anchor != nil && hasHeading(section, anchor[1]) && strings.Contains(section, "`"+name+"`")
		}
		if !isExplained {
			t.Errorf("%s has no runbook_url that leads to a section of %s with its name", name, page)
		}
	}
}

// Operators paste a line of the log into a search box, so the page must have the whole message.
func TestManualHasEveryErrorMessage(t *testing.T) {
	const page = "docs/operating/log-messages.md"
	text := read(t, "../../../"+page)
	tree, err := repository()
	if err != nil {
		t.Fatal(err)
	}
	var literals strings.Builder
	for dir, p := range tree.Packages {
		for _, f := range p.Files {
			if f.Test || f.Generated || strings.Contains(dir, "test") {
				continue
			}
			for n := range ast.Preorder(f.AST) {
				literals.WriteString(constantText(n))
				if message := errorMessage(n); message != "" && !strings.Contains(text, "`"+message+"`") {
					t.Errorf("%s logs the error %q, which %s lacks", f.Path, message, page)
				}
			}
		}
	}
	for _, firstCell := range regexp.MustCompile("(?m)^\\| `[^|]+").FindAllString(text, -1) {
		for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(firstCell, -1) {
			if !strings.Contains(literals.String(), m[1]) {
				t.Errorf("%s has %q, which the code does not", page, m[1])
			}
		}
	}
}

// errorMessage returns the message if n is a call of a logger's Error.
func errorMessage(n ast.Node) string {
	if call, ok := n.(*ast.CallExpr); ok && len(call.Args) > 0 {
		if method, ok := call.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "Error" {
			return constantText(call.Args[0])
		}
	}
	return ""
}

// constantText returns the value of a string literal or a sum of them, and otherwise "".
func constantText(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value) // A number has no text.
		return text
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return constantText(n.X) + constantText(n.Y)
		}
	}
	return ""
}

func TestManualHasTheCommonErrorsOfClients(t *testing.T) {
	text := read(t, "../../../docs/troubleshooting.md")
	for _, code := range []string{
		"NOT_ENOUGH_REPLICAS", "NOT_LEADER_OR_FOLLOWER", "REQUEST_TIMED_OUT", "LEADER_NOT_AVAILABLE", "KAFKA_STORAGE_ERROR",
		"UNKNOWN_TOPIC_OR_PARTITION", "MESSAGE_TOO_LARGE", "OFFSET_OUT_OF_RANGE", "COORDINATOR_NOT_AVAILABLE",
	} {
		if !strings.Contains(text, "`"+code+"`") {
			t.Errorf("docs/troubleshooting.md does not explain %s", code)
		}
	}
}
