// Package sdnotify sends notifications to systemd.
package sdnotify

import (
	"net"
	"os"
)

// Watchdog returns a function that pings the systemd watchdog (sd_notify(3), WatchdogSec=), or nil if there
// is no watchdog.
func Watchdog() func() {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" || os.Getenv("WATCHDOG_USEC") == "" {
		return nil
	}
	return func() {
		c, err := net.Dial("unixgram", socket)
		if err != nil {
			return // Ignore the error, because systemd reports the missing ping.
		}
		defer c.Close()
		c.Write([]byte("WATCHDOG=1"))
	}
}
