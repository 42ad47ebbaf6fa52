package broker

import "github.com/barnabas-log/barnabas/internal/vfs"

// memory is an in-memory file system that ignores preallocation. It cannot fill up, and a hundred test brokers
// would otherwise spend most of their time zeroing 1.6 GB of reserve files.
type memory struct{ vfs.FS }

// Create implements [vfs.FS].
func (m memory) Create(name string) (vfs.File, error) {
	f, err := m.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return roomy{f}, nil
}

type roomy struct{ vfs.File }

// Allocate implements [vfs.File].
func (roomy) Allocate(int64) error { return nil }
