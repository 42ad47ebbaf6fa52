package loggers

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
)

func TestRecentEventsAreBounded(t *testing.T) {
	l, err := New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: LowestLevel}), "debug")
	if err != nil {
		t.Fatal(err)
	}
	log := l.Logger("api")
	log.Debug("request")
	log.With("topic", "letters").Warn("topic deleted", "user", "the clerk")
	for range 2 * maxEvents {
		log.Info("access denied", "name", strings.Repeat("x", 2*maxDetailsRunes))
	}
	got := l.Recent()
	if len(got) != 1+maxEventsPerMessage || got[0].Details != `topic=letters user="the clerk"` || len(got[1].Details) != maxDetailsRunes {
		t.Errorf("%d events after a flood, starting with %v", len(got), got[:2])
	}
	for i := range maxEvents {
		log.Info(fmt.Sprint(i))
	}
	if got := l.Recent(); len(got) != maxEvents || got[0].Message != "0" {
		t.Errorf("%d events, starting with %v", len(got), got[0])
	}
}
