//go:build unix

package main

import "syscall"

// apart starts a process in its own process group, so that Ctrl-C at the terminal does not reach it.
func apart() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
