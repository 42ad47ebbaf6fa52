//go:build !linux

package sdnotify

import "os"

func streamID(*os.File) string { return "" }
