package main

import "syscall"

func apart() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}

// openFilesLimit reports that Windows has no such limit.
func openFilesLimit() (uint64, bool) { return 0, false }
