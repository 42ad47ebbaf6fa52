package main

import (
	"net"
	"os"
)

// tellSupervisor returns a function that pings the systemd watchdog (sd_notify(3), WatchdogSec=), or nil if there
// is no watchdog.
func tellSupervisor() func() {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" || os.Getenv("WATCHDOG_USEC") == "" {
		return nil
	}
	return func() {
		c, err := net.Dial("unixgram", socket)
		if err != nil {
			return // Systemd reports the missing ping.
		}
		defer c.Close()
		c.Write([]byte("WATCHDOG=1"))
	}
}
