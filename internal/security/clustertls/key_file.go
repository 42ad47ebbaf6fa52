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
	keyFile     = "barnabas-cluster" + vfs.SecretSuffix
	fileVersion = 1
	// rotationVersion is written only during a rotation, which a release that knows a single key cannot take part in.
	rotationVersion = 2
	maxFileBytes    = 1 << 12 // The file has at most 2,500 bytes.
)

// Stored is the state kept in a data directory. The zero value describes a cluster that was never secured.
type Stored struct {
	Step  Step   `json:"step"`
	Key   []byte `json:"key,omitempty"` // The key with which the node connects.
	Phase Phase  `json:"phase,omitempty"`
	// NewKey is set until the phase DialNewKey makes it Key. OldKey is set only in that phase.
	NewKey []byte `json:"new_key,omitempty"`
	OldKey []byte `json:"old_key,omitempty"`
	// Replaced holds the fingerprints of earlier keys, oldest first. They distinguish an outdated cluster.key from a wrong one.
	Replaced []string `json:"replaced,omitempty"`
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
	case v.Version > rotationVersion:
		return Stored{}, fmt.Errorf("cluster TLS: %s has version %d: install a newer release", path, v.Version)
	case err != nil || v.Version != v.version() || !v.isValid():
		return Stored{}, fmt.Errorf("cluster TLS: %s is damaged: copy it from another node", path)
	}
	return v.Stored, nil
}

func (s Stored) version() int {
	if s.Phase != OneKey {
		return rotationVersion
	}
	return fileVersion
}

func (s Stored) isValid() bool {
	return s.Step >= Plain && s.Step <= RejectPlain && (len(s.Key) == KeyBytes || s.Key == nil && s.Step < DialTLS) &&
		s.Phase >= OneKey && s.Phase <= RejectOldKey &&
		(s.NewKey == nil || len(s.NewKey) == KeyBytes) && (s.OldKey == nil || len(s.OldKey) == KeyBytes)
}

func (s Stored) write(fsys vfs.FS, dir string) error {
	b, err := jsonsum.Marshal(versioned{s.version(), s})
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, filepath.Join(dir, keyFile), append(b, '\n'))
}
