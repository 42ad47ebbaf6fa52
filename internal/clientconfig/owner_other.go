//go:build !unix

package clientconfig

import (
	"io/fs"
	"os"
)

// copyOwner does nothing, because a new file inherits its permissions from the directory.
func copyOwner(fs.FileInfo, *os.File) error { return nil }
