package crowd

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// These are the Java client's defaults of socket.connection.setup.timeout.ms and reconnect.backoff.ms, which double up to
// their maximums. The timeout also covers the handshake and the authentication.
const (
	setupTimeout, maxSetupTimeout = 10 * time.Second, 30 * time.Second
	backoff, maxBackoff           = 50 * time.Millisecond, time.Second
)

// Crowd is the connected clients of one application.
type Crowd struct {
	// Retries counts the attempts to connect that failed or timed out.
	Retries atomic.Int64
	// Responses counts the responses that Poll has received.
	Responses atomic.Int64
	// Conns has the connection of each client.
	Conns []*Conn
}

// Connect connects n clients at once, and returns when all have succeeded. Their client ids are the application with
// "-1", "-2" and so on. The end of the context closes the connections.
func (e Endpoint) Connect(ctx context.Context, application string, n int) (*Crowd, error) {
	c := &Crowd{Conns: make([]*Conn, n)}
	return c, c.each(func(i int) error {
		for timeout, pause := setupTimeout, backoff; ; timeout, pause = min(2*timeout, maxSetupTimeout), min(2*pause, maxBackoff) {
			attempt, cancel := context.WithTimeout(ctx, withJitter(timeout))
			conn, err := e.Open(attempt, fmt.Sprint(application, "-", i+1))
			cancel()
			if err == nil {
				c.Conns[i] = conn
				context.AfterFunc(ctx, conn.Close)
				return nil
			}
			if ctx.Err() != nil {
				return err
			}
			c.Retries.Add(1)
			time.Sleep(withJitter(pause))
		}
	})
}

func withJitter(d time.Duration) time.Duration { return d*4/5 + rand.N(d*2/5) }

// each runs f for all clients at once, and reports how many have failed.
func (c *Crowd) each(f func(client int) error) error {
	var all sync.WaitGroup
	errs := make(chan error, len(c.Conns))
	for i := range c.Conns {
		all.Go(func() {
			if err := f(i); err != nil {
				errs <- err
			}
		})
	}
	all.Wait()
	if failed := len(errs); failed > 0 {
		return fmt.Errorf("%d of %d clients failed, the first with: %w", failed, len(c.Conns), <-errs)
	}
	return nil
}

// Close closes all connections, which ends Poll.
func (c *Crowd) Close() {
	for _, conn := range c.Conns {
		if conn != nil {
			conn.Close()
		}
	}
}

// Send makes each client send a request, without reading the response.
func (c *Crowd) Send(q kmsg.Request) error {
	return c.each(func(i int) error { return c.Conns[i].Send(c.Conns[i].Encode(q)) })
}

// Receive makes each client read a response, which must have at least some size.
func (c *Crowd) Receive(minSize int) error {
	return c.each(func(i int) error {
		size, err := c.Conns[i].Discard()
		if err == nil && size < minSize {
			return fmt.Errorf("the response has %d bytes instead of at least %d", size, minSize)
		}
		return err
	})
}

// Poll makes each client repeat a request until its connection closes. It returns an error unless Close has closed all.
// The clients pause only for a throttle time.
func (c *Crowd) Poll(q *kmsg.FetchRequest) error {
	return c.each(func(i int) error {
		for frame := c.Conns[i].Encode(q); ; c.Responses.Add(1) {
			throttle, err := c.Conns[i].poll(frame)
			if errors.Is(err, net.ErrClosed) {
				return nil
			} else if err != nil {
				return err
			}
			time.Sleep(throttle)
		}
	})
}

func (c *Conn) poll(frame []byte) (throttle time.Duration, err error) {
	const throttleAt = 9 // It follows the size, the correlation id and the tags.
	if err := c.Send(frame); err != nil {
		return 0, err
	}
	start, err := c.reader.Peek(throttleAt + 4)
	if err != nil {
		return 0, err
	}
	throttle = time.Duration(binary.BigEndian.Uint32(start[throttleAt:])) * time.Millisecond
	_, err = c.Discard()
	return throttle, err
}
