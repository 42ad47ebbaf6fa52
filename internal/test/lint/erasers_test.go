package lint

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// erasingCall matches the calls that remove or cut files, objects, records, offsets or schemas, and those that condemn them.
var erasingCall = regexp.MustCompile(`(?i:(^|\.)(os|syscall|unix|fs|fsys|fs\(\)))\.(Remove|Unlink\w*|Ftruncate)\(|\.Delete\(ctx|` +
	`\.Truncate\(|\.(RemoveAll|RemoveObjects?|RemoveLog|RemoveLater|RemoveJournal|RenameLog|RenameStrayForDeletion|removeFiles|` +
	`TruncateFullyAndStartAt|RestartAboveRemote|SetStart|SetLogStart|AdvanceStart|advanceLogStartLocked|Retain|DeleteExpired|ExpireAside|` +
	`DeleteOldestSegment|DeleteSegmentsBelowStart|DiscardIncomplete|GiveWay|NewCleaner|DeleteTopicPage|PurgeRecords|NewRemoveTopicRecord|` +
	`deleteOffset|deleteAllOffsets|DeleteVersions?|DeleteSubject|purge)\(`)

// erases also counts a call of Remove on a variable or field of any name, if its argument looks like a path.
func erases(call *ast.CallExpr) bool {
	text := types.ExprString(call.Fun) + "("
	if len(call.Args) > 0 {
		text += types.ExprString(call.Args[0])
	}
	cutsTimeOrText := strings.Contains(text, ".Truncate(time.") || strings.HasPrefix(text, "runewidth.")
	return (erasingCall.MatchString(text) || removesPath.MatchString(text)) && !cutsTimeOrText
}

var removesPath = regexp.MustCompile(`\.Remove\(.*(?i:path|name|file|dir)`)

// erasingFiles returns the files of the product that erase, each with the line of one such call.
func erasingFiles(tree *Tree) map[string]int {
	found := map[string]int{}
	for dir, p := range tree.Packages {
		for _, f := range p.Files {
			if f.Test || strings.HasPrefix(dir, "internal/test/") || dir == "internal/vfs" {
				continue
			}
			for n := range ast.Preorder(f.AST) {
				if call, ok := n.(*ast.CallExpr); ok && erases(call) {
					found[f.Path] = f.line(call)
				}
			}
		}
	}
	return found
}

func TestOnlyListedCodeErases(t *testing.T) {
	const list, page = "erasers.txt", "docs/internals/erasure.md"
	tree, err := repository()
	if err != nil {
		t.Fatal(err)
	}
	found, manual, listed := erasingFiles(tree), read(t, "../../../"+page), []string{}
	for line := range strings.Lines(read(t, list)) {
		switch text := strings.TrimSpace(line); {
		case text == "" || text[0] == '#':
		case line[0] == '\t':
			if listed = append(listed, text); found[text] == 0 {
				t.Errorf("%s has %s, which erases nothing", list, text)
			}
		case !strings.Contains(manual, "\n| "+text+" |"):
			t.Errorf("%s has no row %q", page, text)
		}
	}
	for file, line := range found {
		if !slices.Contains(listed, file) {
			t.Errorf("%s:%d erases: say in %s what evidence it needs, and list it under that row in internal/test/lint/%s", file, line, page, list)
		}
	}
}

func TestErasingCallsAreRecognized(t *testing.T) {
	for call, want := range map[string]bool{
		"os.Remove(x)": true, "d.FS().Remove(x)": true, "disk.Remove(l.path(0))": true, "h.Truncate(0)": true, "bucket.Delete(ctx, key)": true,
		"log.SetLogStart(7)": true, "queue.Remove(element)": false, "now.Truncate(time.Second)": false, "table.Delete(key)": false,
		"registry.DeleteVersions(ctx, subject, 0)": true, "s.DeleteSubject(subject, true)": true,
	} {
		tree := &Tree{Packages: map[string]*Package{}}
		if err := tree.Add("p/p.go", []byte("package p\nfunc f() { "+call+" }")); err != nil || len(erasingFiles(tree)) > 0 != want {
			t.Errorf("%s: want %t: %v", call, want, err)
		}
	}
}
