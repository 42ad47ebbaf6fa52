package admission

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"syscall"
)

// RuntimeBacklog is the [Backlog] of Go's runtime. One goroutine at a time may call Drain.
type RuntimeBacklog struct {
	// A goroutine that yields or sleeps runs again before the runtime has looked at the network. So Drain waits for a byte
	// on this pipe, as a connection waits for a request.
	reader, writer *os.File
	raw            syscall.RawConn
}

// NewRuntimeBacklog returns a backlog that the caller must close. It uses two file descriptors.
func NewRuntimeBacklog() (*RuntimeBacklog, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("admission: %w", err)
	}
	b := &RuntimeBacklog{reader: reader, writer: writer}
	b.raw, _ = reader.SyscallConn() // It fails only for a nil file.
	return b, nil
}

// Runnable implements [Backlog].
func (b *RuntimeBacklog) Runnable() int {
	sample := [1]metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(sample[:])
	return int(sample[0].Value.Uint64())
}

// Drain implements [Backlog]. Where the runtime cannot poll a pipe, as on Windows, it only yields.
func (b *RuntimeBacklog) Drain() {
	var one [1]byte
	isWritten := false
	// A plain Read would find the byte without waiting for the poller.
	_ = b.raw.Read(func(uintptr) (done bool) {
		if isWritten {
			return true
		}
		_, err := b.writer.Write(one[:])
		isWritten = err == nil
		return !isWritten || runtime.GOOS == "windows"
	})
	if isWritten {
		_, _ = b.reader.Read(one[:])
	}
	runtime.Gosched() // The connections that the poller has woken at the same time must be in the queue before one is chosen.
}

// Close releases the pipe.
func (b *RuntimeBacklog) Close() error { return errors.Join(b.reader.Close(), b.writer.Close()) }
