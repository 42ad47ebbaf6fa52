package process

import (
	"log/slog"
	"time"
)

// startGrace is how long a start may continue after a stop signal. It leaves a start that succeeds most of the 30 seconds that
// Kubernetes gives a pod for its clean shutdown.
const startGrace = 10 * time.Second

// StartUnlessStopped returns the result of start, or the error aborted if that is still running startGrace after stopping was
// closed. The process must then exit. Recovery may read whole logs, and is safe to kill at any point.
func StartUnlessStopped[T any](stopping <-chan struct{}, aborted error, log *slog.Logger, start func() (*T, error)) (*T, error) {
	var started *T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		started, err = start()
	}()
	select {
	case <-done:
	case <-stopping:
	}
	select {
	case <-done:
		return started, err
	case <-time.After(startGrace):
		log.Warn("exiting before the start has finished, the next start repeats the recovery")
		return nil, aborted
	}
}
