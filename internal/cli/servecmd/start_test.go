package servecmd

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/broker"
)

func TestStopSignalEndsOnlyALongStart(t *testing.T) {
	const takes = time.Hour
	for signalAfter, want := range map[time.Duration]error{time.Minute: broker.ErrAborted, takes - time.Second: nil, 2 * takes: nil} {
		synctest.Test(t, func(t *testing.T) {
			stopping := make(chan struct{})
			time.AfterFunc(signalAfter, func() { close(stopping) })
			_, err := startUnlessStopped(stopping, slog.New(slog.DiscardHandler), func() (*broker.Broker, error) {
				time.Sleep(takes)
				return nil, nil
			})
			if !errors.Is(err, want) {
				t.Errorf("signal after %v: %v", signalAfter, err)
			}
			time.Sleep(takes)
		})
	}
}
