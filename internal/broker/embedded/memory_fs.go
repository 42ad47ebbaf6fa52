package embedded

import "github.com/barnabas-log/barnabas/internal/vfs"

// NewMemoryFS returns the empty disk of a broker without a directory.
func NewMemoryFS() vfs.FS { return memoryFS{vfs.NewMem()} }

// memoryFS is an in-memory file system that ignores preallocation. It cannot fill up, and a hundred test brokers
// would otherwise spend most of their time zeroing 1.6 GB of reserve files.
type memoryFS struct{ vfs.FS }

// Create implements [vfs.FS].
func (m memoryFS) Create(name string) (vfs.File, error) {
	f, err := m.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return noPreallocFile{f}, nil
}

type noPreallocFile struct{ vfs.File }

// Allocate implements [vfs.File].
func (noPreallocFile) Allocate(int64) error { return nil }
