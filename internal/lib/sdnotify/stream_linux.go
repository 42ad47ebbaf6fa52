package sdnotify

import (
	"fmt"
	"os"
	"syscall"
)

// streamID identifies a file as JOURNAL_STREAM does, or returns "".
func streamID(f *os.File) string {
	info, err := f.Stat()
	if err != nil {
		return ""
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}
