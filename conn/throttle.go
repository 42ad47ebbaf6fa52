package conn

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// A broker that throttles a client responds at once and then does not read from the connection for the throttle time (KIP-219).
// A request sent in that time stays in the socket. If the client timed out and sent it again on a new connection, the broker
// would process both. So new requests wait out the throttle time, and requests that are already in flight get that much longer.

// throttleTime returns the throttle time in a response, or 0.
func throttleTime(resp wire.Response) time.Duration {
	var ms int64
	switch r := resp.(type) {
	case *wire.ProduceResponse: // The hot paths avoid reflection.
		ms = int64(r.ThrottleTimeMs)
	case *wire.FetchResponse:
		ms = int64(r.ThrottleTimeMs)
	default:
		if v := reflect.Indirect(reflect.ValueOf(resp)); v.Kind() == reflect.Struct {
			if field := v.FieldByName("ThrottleTimeMs"); field.CanInt() {
				ms = field.Int()
			}
		}
	}
	return time.Duration(ms) * time.Millisecond
}

// throttle records that the broker does not read from the connection for d.
func (s *session) throttle(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.throttledUntil = time.Now().Add(d)
	s.updateReadDeadlineLocked()
	if s.mu.writing && s.mu.writeTimeout > 0 {
		_ = s.conn.SetWriteDeadline(s.mu.throttledUntil.Add(s.mu.writeTimeout)) // Fails only on a closed connection.
	}
}

// deadlineLocked returns when a call times out, or the zero time if it never does. Throttled time does not count.
func (s *session) deadlineLocked(c *call) time.Time {
	if c.deadline.IsZero() || s.mu.throttledUntil.IsZero() {
		return c.deadline
	}
	if extended := s.mu.throttledUntil.Add(c.timeout); extended.After(c.deadline) {
		return extended
	}
	return c.deadline
}

// unthrottledSession returns a live session once the broker reads from it.
func (c *Conn) unthrottledSession(ctx context.Context) (*session, error) {
	for {
		s, err := c.session(ctx)
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		deadline := s.mu.throttledUntil
		s.mu.Unlock()
		if deadline.IsZero() || !time.Now().Before(deadline) {
			return s, nil
		}
		select {
		case <-time.After(time.Until(deadline)):
		case <-s.dead:
		case <-ctx.Done():
			return nil, fmt.Errorf("conn: %s: throttled by the broker for another %v: %w", c.address, time.Until(deadline).Round(time.Millisecond), context.Cause(ctx))
		}
	}
}
