package listener

import (
	"maps"
	"net"
	"slices"
	"time"
)

// Interrupt ends the wait of every client. It wakes the parked responses, so that they can fail, and resets the connections
// that still owe one of their current responses after grace, even if a handler is blocked. cause is passed to Options.Dropped.
func (s *Server) Interrupt(grace time.Duration, cause error) {
	conns := s.openConns()
	received := make([]int, len(conns))
	for i, c := range conns {
		received[i] = c.wakeAll()
	}
	time.Sleep(grace)
	for i, c := range conns {
		if !c.hasAnswered(received[i]) {
			c.reset(cause)
		}
	}
}

// CloseIf resets each open connection for which cause returns an error, such as that its credential has been revoked. The
// error is passed to Options.Dropped. cause runs in the caller's goroutine, concurrently with the connection's handler.
func (s *Server) CloseIf(cause func(*Conn) error) {
	for _, c := range s.openConns() {
		if err := cause(c); err != nil {
			c.reset(err)
		}
	}
}

func (s *Server) openConns() []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.mu.conns))
}

// wakeAll wakes the outstanding responses, and returns the number of requests so far.
func (c *Conn) wakeAll() (requests int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range c.mu.queue {
		a.Wake()
	}
	return c.mu.answered + len(c.mu.queue)
}

func (c *Conn) hasAnswered(requests int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.answered >= requests
}

// reset closes the connection so that the client sees a network error. franz-go takes an orderly close before the first
// response for missing credentials, and does not retry.
func (c *Conn) reset(cause error) {
	c.end(cause, func() {
		if tcp, ok := c.socket.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0)
		}
		c.socket.Close()
	})
}
