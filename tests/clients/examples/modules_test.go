//go:build integration

package examples

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestClientOnlyProgramDownloadsFewModules checks what go mod tidy downloads for a program that imports only the
// client: two compression libraries, and three libraries that the client's own tests use.
func TestClientOnlyProgramDownloadsFewModules(t *testing.T) {
	const module = "github.com/barnabas-log/barnabas"
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module example.com/app\n\ngo 1.26.0\n\nreplace "+module+" => "+top(t)+"\n"), 0o644))
	must(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte("package main\n\nimport (\n_ \""+module+"\"\n_ \""+module+"/observe/logs\"\n)\n\nfunc main() {}\n"), 0o644))
	t.Setenv("GOWORK", "off")
	goCommand(t, dir, "mod", "tidy")

	sums, err := os.ReadFile(filepath.Join(dir, "go.sum"))
	must(t, err)
	var downloaded []string
	for line := range strings.Lines(string(sums)) {
		if f := strings.Fields(line); !strings.HasSuffix(f[1], "/go.mod") {
			downloaded = append(downloaded, f[0])
		}
	}
	want := []string{"github.com/google/go-cmp", "github.com/klauspost/compress", "github.com/pierrec/lz4/v4", "go.uber.org/goleak", "pgregory.net/rapid"}
	if !slices.Equal(downloaded, want) {
		t.Errorf("downloaded %q, want %q", downloaded, want)
	}
}

// TestCommitLogLinksFewModules keeps the broker's dependencies out of a program that imports only commitlog.
func TestCommitLogLinksFewModules(t *testing.T) {
	out := goCommand(t, top(t), "list", "-tags=", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", "./commitlog")
	got := slices.Compact(slices.Sorted(strings.FieldsSeq(out)))
	want := []string{"github.com/barnabas-log/barnabas", "github.com/klauspost/compress", "github.com/pierrec/lz4/v4", "golang.org/x/sys"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCodecsLinkOnlyTheirFormat(t *testing.T) {
	marks := map[string]string{"avro": "twmb/avro", "protobuf": "google.golang.org/protobuf", "jsonschema": "internal/schema/jsonschema"}
	for format := range marks {
		linked := goCommand(t, top(t), "list", "-deps", ".", "./schema/"+format)
		for other, mark := range marks {
			if got := strings.Contains(linked, mark); got != (other == format) {
				t.Errorf("schema/%s links %s: %t", format, mark, got)
			}
		}
	}
}
