package process

import "syscall"

// OwnGroup starts a process in its own process group, so that Ctrl-C at the terminal does not reach it.
func OwnGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}
