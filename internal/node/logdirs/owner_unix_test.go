//go:build unix

package logdirs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOwnerOfTheParentOfAMissingDirectoryIsNamed(t *testing.T) {
	parent, want := "/", `user: "0"`
	if os.Geteuid() == 0 {
		parent, want = t.TempDir(), `user: "1001"`
		if err := os.Chown(parent, 1001, -1); err != nil {
			t.Fatal(err)
		}
	}
	if got := ownerAdvice(filepath.Join(parent, "missing", "data")); !strings.Contains(got, parent+" belongs to") || !strings.Contains(got, want) {
		t.Errorf("got %q, want %s", got, want)
	}
}
