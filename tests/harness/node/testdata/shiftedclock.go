package main

import (
	"os"
	"syscall"
)

var (
	// clockShifts has the seconds to add to CLOCK_REALTIME and to CLOCK_MONOTONIC, as two int64.
	clockShifts *byte
	// kernelClockGettime is the function in the vDSO that the runtime would call.
	kernelClockGettime uintptr
)

func redirectClock()

func init() {
	fd, err := syscall.Open(os.Args[0]+".clock", syscall.O_RDONLY, 0)
	if err != nil {
		panic(err)
	}
	shared, err := syscall.Mmap(fd, 0, 16, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	clockShifts = &shared[0]
	redirectClock()
}
