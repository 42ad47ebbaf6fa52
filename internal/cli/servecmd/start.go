package servecmd

import (
	"log/slog"
	"time"

	"github.com/barnabas-log/barnabas/internal/broker"
)

// startGrace is how long a start may continue after a stop signal. It leaves a start that succeeds most of the 30 seconds that
// Kubernetes gives a pod for its clean shutdown.
const startGrace = 10 * time.Second

// startUnlessStopped returns the result of start, or [broker.ErrAborted] if that is still running startGrace after stopping was
// closed. The process must then exit. Recovery may read whole logs, and is safe to kill at any point.
func startUnlessStopped(stopping <-chan struct{}, log *slog.Logger, start func() (*broker.Broker, error)) (*broker.Broker, error) {
	var b *broker.Broker
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		b, err = start()
	}()
	select {
	case <-done:
	case <-stopping:
	}
	select {
	case <-done:
		return b, err
	case <-time.After(startGrace):
		log.Warn("exiting before the start has finished, the next start repeats the recovery")
		return nil, broker.ErrAborted
	}
}
