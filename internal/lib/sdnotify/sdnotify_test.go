package sdnotify

import (
	"net"
	"path/filepath"
	"testing"
)

func TestWatchdogPingsSystemd(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	t.Setenv("WATCHDOG_USEC", "30000000")
	if Watchdog() != nil {
		t.Error("got a watchdog function without NOTIFY_SOCKET")
	}
	socket := filepath.Join(t.TempDir(), "notify")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	Watchdog()()
	b := make([]byte, 100)
	if n, err := l.Read(b); err != nil || string(b[:n]) != "WATCHDOG=1" {
		t.Errorf("%q %v", b[:n], err)
	}
}
