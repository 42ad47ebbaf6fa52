package process

import (
	"errors"
	"os"
	"syscall"

	"github.com/barnabas-log/barnabas/internal/lib/fdreserve"
)

// OpenFiles returns the number of this process's open file descriptors, and their limit. Without /proc, the number is 0.
func OpenFiles() (open, limit int) {
	const dir = "/proc/self/fd"
	limit = int(fdreserve.OpenFileLimit())
	if info, err := os.Stat(dir); err == nil && info.Size() > 0 { // Since Linux 6.2 the size is the number, which saves the listing.
		return int(info.Size()), limit
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, syscall.EMFILE) {
		return limit, limit
	}
	return len(entries), limit
}
