package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Every link in the docs resolves, and docs/README.md links to every page.
func TestDocLinksResolve(t *testing.T) {
	const top = "../../../"
	pages := []string{top + "README.md", top + "CONTRIBUTING.md"}
	err := filepath.WalkDir(top+"docs", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	linked := map[string]bool{top + "docs/README.md": true}
	for _, page := range pages {
		for _, m := range regexp.MustCompile(`\]\(([^)\s#]*)#?([^)\s]*)\)`).FindAllStringSubmatch(read(t, page), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			target := page
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}
			if page == top+"docs/README.md" {
				linked[target] = true
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if m[2] != "" && !hasHeading(read(t, target), m[2]) {
				t.Errorf("%s: %s has no heading %s", page, target, m[2])
			}
		}
	}
	for _, page := range pages {
		if filepath.Dir(page) == top+"docs" && !linked[page] {
			t.Errorf("docs/README.md does not name %s", page)
		}
	}
}

// hasHeading reports whether a page has a heading with the given GitHub anchor.
func hasHeading(page, link string) bool {
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(page, -1) {
		name := regexp.MustCompile(`[^\p{L}\p{N}_ -]`).ReplaceAllString(strings.ToLower(m[1]), "")
		if strings.ReplaceAll(name, " ", "-") == link {
			return true
		}
	}
	return false
}
