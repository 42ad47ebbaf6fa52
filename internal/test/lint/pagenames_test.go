package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pageName matches a page of the manual with its anchor, as messages, help, alerts, the chart and comments name it.
var pageName = regexp.MustCompile(`(?:barnabas/(?:blob/main/)?|[^\w/.-])(docs/[\w/-]+\.md)(?:#([\w-]+))?`)

// Every page that is named outside the manual exists, and has the heading.
func TestNamedPagesExist(t *testing.T) {
	const top = "../../../"
	// Tests, their profiles and the site's tool name the pages of other projects and of fixtures. The rest is not in the repository.
	skipped := []string{"docs", "tests", "testdata", "timing", "site", "node_modules", "bin", "dist", "barnabas-data", ".git"}
	extensions := []string{".go", ".html", ".yml", ".yaml", ".json", ".txt", ".tpl", ".service", ".properties", ".py", ".ts", ".js", ".java", ".md"}
	named := 0
	err := filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skipped, entry.Name()):
			return filepath.SkipDir
		case entry.IsDir(), strings.HasSuffix(path, "_test.go"), !slices.Contains(extensions, filepath.Ext(path)):
			return nil
		}
		text := read(t, path)
		if !strings.Contains(text, "docs/") {
			return nil
		}
		for _, m := range pageName.FindAllStringSubmatch(text, -1) {
			named++
			if page, err := os.ReadFile(top + m[1]); err != nil {
				t.Errorf("%s names %s, which does not exist", path, m[1])
			} else if m[2] != "" && !hasHeading(string(page), m[2]) {
				t.Errorf("%s: %s has no heading %s", path, m[1], m[2])
			}
		}
		return nil
	})
	if err != nil || named == 0 {
		t.Errorf("found %d names of pages: %v", named, err)
	}
}
