//go:build !linux

package main

import (
	"errors"
	"io"
	"time"
)

func benchRaw(io.Writer, *benchFlags) error {
	return errors.New("bench raw is supported only on Linux")
}

func sleepPrecisely(d time.Duration) { time.Sleep(d) }
