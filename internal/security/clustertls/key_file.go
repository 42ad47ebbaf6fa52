package clustertls

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/lib/jsonsum"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

const (
	// keyFile is stored next to the metadata log, because a node needs it to reach the peers from which it fetches
	// that log.
	keyFile      = "barnabas-cluster" + vfs.SecretSuffix
	fileVersion  = 1
	maxFileBytes = 1 << 12 // The file has about 100 bytes.
)

// Stored is the state kept in a data directory. The zero value describes a cluster that was never secured.
type Stored struct {
	Step Step   `json:"step"`
	Key  []byte `json:"key,omitempty"`
}

type versioned struct {
	Version int `json:"version"`
	Stored
}

// Read returns the state stored in the metadata log's directory. The node may be running.
func Read(fsys vfs.FS, dir string) (Stored, error) {
	path := filepath.Join(dir, keyFile)
	b, err := vfs.ReadFile(fsys, path, maxFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return Stored{}, nil
	}
	if err != nil {
		return Stored{}, fmt.Errorf("cluster TLS: %w", err)
	}
	var v versioned
	err = jsonsum.Unmarshal(b, &v) // Never report this error: it may quote the key.
	switch {
	case v.Version > fileVersion:
		return Stored{}, fmt.Errorf("cluster TLS: %s has version %d: install a newer release", path, v.Version)
	case err != nil || v.Version != fileVersion || !v.isValid():
		return Stored{}, fmt.Errorf("cluster TLS: %s is damaged: copy it from another node", path)
	}
	return v.Stored, nil
}

func (s Stored) isValid() bool {
	return s.Step >= Plain && s.Step <= RejectPlain && (len(s.Key) == KeyBytes || s.Key == nil && s.Step < DialTLS)
}

func (s Stored) write(fsys vfs.FS, dir string) error {
	b, err := jsonsum.Marshal(versioned{fileVersion, s})
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, filepath.Join(dir, keyFile), append(b, '\n'))
}
