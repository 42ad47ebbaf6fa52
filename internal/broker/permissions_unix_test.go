//go:build unix

package broker

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// The metadata log holds SCRAM credentials and passwords, so it must not be world-readable. The second startup
// begins with the file modes that an earlier release used.
func TestMetadataLogIsNotWorldReadable(t *testing.T) {
	dir := t.TempDir()
	for _, start := range []string{"first", "second"} {
		if err := mustStart(t, vfs.OS{}, "log.dirs="+dir).Stop(); err != nil {
			t.Fatal(err)
		}
		err := filepath.Walk(filepath.Join(dir, datadir.MetadataLog), func(path string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			if info.Mode()&0o007 != 0 || start == "second" && info.IsDir() && info.Mode()&0o070 != 0o070 { // The group keeps its access.
				t.Errorf("after the %s start, %s has mode %v", start, info.Name(), info.Mode())
			}
			return os.Chmod(path, info.Mode()|0o074)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
