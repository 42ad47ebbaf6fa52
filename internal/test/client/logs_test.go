package client_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/observe/logs"
)

// Successful requests are logged at debug level, and failures as warnings.
func TestLogObserverWarnsOnlyOnFailure(t *testing.T) {
	b := barnabastest.Start(t)
	var text bytes.Buffer
	see := func(level slog.Level) barnabas.DialOption {
		text.Reset()
		return barnabas.Observer(logs.New(slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: level}))))
	}
	f := func(level slog.Level, address string, want ...string) {
		t.Helper()
		cl, err := barnabas.Dial(t.Context(), address, see(level))
		if err == nil {
			err = cl.Close()
		}
		if reached := address == b.Address(); reached != (err == nil) {
			t.Error(err)
		}
		for _, w := range want {
			if !strings.Contains(text.String(), w) {
				t.Errorf("%s is missing in %s", w, &text)
			}
		}
		if len(want) == 0 && text.Len() > 0 {
			t.Errorf("log: %s", &text)
		}
	}
	f(slog.LevelDebug, b.Address(), "level=DEBUG msg=connected peer="+b.Address(), "msg=request peer="+b.Address()+" request=Metadata")
	f(slog.LevelInfo, b.Address())
	f(slog.LevelInfo, "127.0.0.1:1", `level=WARN msg="cannot connect" peer=127.0.0.1:1`, "refused")
}
