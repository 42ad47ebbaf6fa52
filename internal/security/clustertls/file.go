package clustertls

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	// file lies beside the metadata log: a node needs it to reach those from whom it gets that.
	file        = "barnabas-cluster" + vfs.Secret
	fileVersion = 1
	maxFile     = 1 << 12 // It has some eighty bytes.
)

// Stored is what a data directory knows. The zero value is that of a cluster that was never secured.
type Stored struct {
	Step Step   `json:"step"`
	Key  []byte `json:"key,omitempty"`
}

type versioned struct {
	Version int `json:"version"`
	Stored
}

// Read returns what the directory of a metadata log knows. Its node may run.
func Read(fsys vfs.FS, dir string) (Stored, error) {
	path := filepath.Join(dir, file)
	b, err := vfs.ReadFile(fsys, path, maxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return Stored{}, nil
	}
	if err != nil {
		return Stored{}, fmt.Errorf("trust: %w", err)
	}
	var v versioned
	err = json.Unmarshal(b, &v) // What it says may quote the key.
	switch {
	case v.Version > fileVersion:
		return Stored{}, fmt.Errorf("trust: %s is of version %d: install a newer release", path, v.Version)
	case err != nil || v.Version != fileVersion || !v.isSound():
		return Stored{}, fmt.Errorf("trust: %s is damaged: copy that of another node", path)
	}
	return v.Stored, nil
}

func (s Stored) isSound() bool {
	return s.Step >= Plain && s.Step <= RefusePlain && (len(s.Key) == KeyBytes || s.Key == nil && s.Step < DialTLS)
}

func (s Stored) write(fsys vfs.FS, dir string) error {
	b, err := json.Marshal(versioned{fileVersion, s})
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, filepath.Join(dir, file), append(b, '\n'))
}
