package process

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopSignalEndsOnlyALongStart(t *testing.T) {
	const takes = time.Hour
	aborted := errors.New("aborted")
	for signalAfter, want := range map[time.Duration]error{time.Minute: aborted, takes - time.Second: nil, 2 * takes: nil} {
		synctest.Test(t, func(t *testing.T) {
			stopping := make(chan struct{})
			time.AfterFunc(signalAfter, func() { close(stopping) })
			_, err := StartUnlessStopped(stopping, aborted, slog.New(slog.DiscardHandler), func() (*int, error) {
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
