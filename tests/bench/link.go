package main

import (
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// openLink returns a free port, and a listener from which it is a round trip away.
func openLink(roundTrip time.Duration) (port int, _ net.Listener, err error) {
	if port, err = process.FreePort(); err != nil {
		return 0, nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, nil, err
	}
	go func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			if far, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port)); err != nil {
				near.Close()
			} else {
				go relay(near, far, roundTrip)
				go relay(far, near, roundTrip)
			}
		}
	}()
	return port, l, nil
}

// relay delivers what it reads half a round trip later, and goes on reading meanwhile.
func relay(from, to net.Conn, roundTrip time.Duration) {
	buf, previous := make([]byte, 256<<10), make(chan struct{})
	close(previous)
	for err := error(nil); err == nil; {
		var n int
		n, err = from.Read(buf)
		data, turn, done := slices.Clone(buf[:n]), previous, make(chan struct{})
		time.AfterFunc(roundTrip/2, func() {
			<-turn
			_, _ = to.Write(data) // The relay for the other direction sees the error too.
			close(done)
		})
		previous = done
	}
	<-previous
	to.Close()
}
