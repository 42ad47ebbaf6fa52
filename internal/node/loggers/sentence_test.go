package loggers

import (
	"log/slog"
	"testing"
)

func TestEventsAreSentences(t *testing.T) {
	f := func(want, message string, attrs ...any) {
		t.Helper()
		if got := sentence(message, slog.Group("", attrs...).Value.Group()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f("ready.", "ready")
	f("partition t-0: leader changed from 1 to 2 (leader epoch 3).", "leader changed", "topic", "t", "partition", 0, "from", 1, "to", 2, "leaderEpoch", 3)
	f("cannot write in /a (set aside %s): EIO; check the disk.", "cannot write; check the disk", "err", "EIO", "dir", "/a", "set_aside", "%s")
}
