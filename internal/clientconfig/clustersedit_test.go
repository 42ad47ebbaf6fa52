package clientconfig

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
)

func clustersFileWith(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func testEntry() *Settings { return &Settings{Brokers: []string{"b"}} }

func TestEditsChangeOnlyTheirLines(t *testing.T) {
	const added = "  new:\n    brokers: [b]\n"
	for before, want := range map[string]string{
		"":                        "clusters:\n" + added + "default: new\n",
		"# Mine":                  "# Mine\nclusters:\n" + added + "default: new\n",
		"clusters: {}  # none\n":  "clusters:  # none\n" + added + "default: new\n",
		"default:\nclusters:\n":   "default: new\nclusters:\n" + added,
		"default: 'a # b'  # c\n": "default: new  # c\nclusters:\n" + added,
		"default: a#b\r\n":        "default: new\r\nclusters:\r\n  new:\r\n    brokers: [b]\r\n",

		"clusters:\n  a:\n    brokers: [a]\n#    read-only: true\n# Usual\n#  in CI\ndefault: a\n": "clusters:\n" +
			"  a:\n    brokers: [a]\n#    read-only: true\n" + added + "# Usual\n#  in CI\ndefault: new\n",

		"---\nclusters:\n\n    a: {brokers: [a]}   # Ours\n    # b: gone\n\n# Usual\ndefault: a     # or b\n": "---\nclusters:\n\n" +
			"    a: {brokers: [a]}   # Ours\n    # b: gone\n    new:\n        brokers: [b]\n\n# Usual\ndefault: new     # or b\n",
	} {
		file := clustersFileWith(t, before)
		err := AddCluster(file, "new", testEntry(), true)
		if got, _ := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%q became %q, want %q: %v", before, got, want, err)
		}
	}
}

func TestEditsThatCouldChangeTheMeaningAreRejected(t *testing.T) {
	for _, before := range []string{
		`{"clusters": {"a": {"brokers": ["a"]}}}`, "clusters: {a: {brokers: [a]}}\n", "default: a\n---\nclusters:\n", "default: >\n  a\n",
	} {
		file := clustersFileWith(t, before)
		err := AddCluster(file, "new", testEntry(), true)
		got, _ := os.ReadFile(file)
		if left, _ := os.ReadDir(filepath.Dir(file)); !errors.Is(err, errLayout) || string(got) != before || len(left) != 1 {
			t.Errorf("%q became %q, in %d files: %v", before, got, len(left), err)
		}
	}
}

func TestNamesAreAnyTextAndConcurrentEditsAllCount(t *testing.T) {
	file := filepath.Join(t.TempDir(), "new", "config.yaml")
	names := []string{"null", "007", "a: b", "# c", "it's \"so\"", "two\nlines", "Zürich/..", " ", "*x", "<<", strings.Repeat("long ", 20)}
	var adding sync.WaitGroup
	for _, name := range names {
		adding.Go(func() {
			if err := AddCluster(file, name, testEntry(), false); err != nil {
				t.Errorf("add %q: %v", name, err)
			}
		})
	}
	adding.Wait()
	for _, name := range names {
		err := SetDefaultCluster(file, name)
		got, readErr := ReadClusters(file)
		if err != nil || readErr != nil || got.Default != name || len(got.Clusters) != len(names) {
			t.Fatalf("%q: %+v, %v, %v", name, got, err, readErr)
		}
	}
}

func TestEditsKeepLinkAndMode(t *testing.T) {
	if runtime.GOOS == "windows" {
		return // It has no modes, and links need a privilege.
	}
	link := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.Symlink("real.yaml", link); err != nil {
		t.Fatal(err)
	}
	for i, mode := range []os.FileMode{0o600, 0o640} {
		if err := AddCluster(link, fmt.Sprint("c", i), testEntry(), false); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(filepath.Join(filepath.Dir(link), "real.yaml"))
		if _, linkErr := os.Readlink(link); err != nil || linkErr != nil || info.Mode() != mode {
			t.Fatalf("edit %d: want a link to a file with mode %v: %v, %v, %v", i, mode, info, err, linkErr)
		}
		if err := os.Chmod(link, 0o640); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEntryNamesWhereItsPasswordIs(t *testing.T) {
	t.Setenv("BARNABAS_PASSWORD", "general")
	t.Setenv("PROD_PASSWORD", "castle")
	file := clustersFileWith(t, `clusters:
  varied: {user: olga, password-env: PROD_PASSWORD}
  filed: {user: olga, password-file: secret}
  mistaken: {user: olga, password-env: hunter2}
  both: {user: olga, password: a, password-file: secret}`)
	if err := os.WriteFile(filepath.Join(filepath.Dir(file), "secret"), []byte("school\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	clusters, err := ReadClusters(file)
	if err != nil {
		t.Fatal(err)
	}
	check := func(name string, flags Settings, want string) {
		t.Helper()
		var got string
		entry, err := clusters.Lookup(name, file)
		if err == nil {
			got, err = flags.Over(entry).password(nil)
		}
		if got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %q, %v, want %q", name, got, err, want)
		}
	}
	check("varied", Settings{}, "castle")
	check("filed", Settings{}, "school")
	check("varied", Settings{User: "hans"}, "general")
	check("filed", Settings{User: "hans"}, "general")
	check("mistaken", Settings{}, "(name not shown) is not set")
	check("both", Settings{}, "exclude each other")
}
