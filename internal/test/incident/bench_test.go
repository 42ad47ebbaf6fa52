package incident_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/ops/machine/bench"
)

// distantConn delays each request, because a fetch would otherwise take no virtual time at all.
type distantConn struct {
	net.Conn
	delay time.Duration
}

func (c distantConn) Write(request []byte) (int, error) {
	time.Sleep(c.delay)
	return c.Conn.Write(request)
}

// If a topic has less than --bytes, bench consume learns that from two empty fetches, each of which waits for half a second.
func TestBenchConsumeDoesNotCountTheWaitAtTheEndOfATopic(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		const delay = 10 * time.Millisecond
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			c, err := s.Dial(ctx, address)
			return distantConn{c, delay}, err
		}
		got, err := bench.Consume(t.Context(), s.client.Admin(), &bench.Options{
			Topic: "orders", Partitions: 3, Size: 100, Batch: 1000, Bytes: 1 << 30, Conns: 3, Depth: 1, Acks: "all",
			Conn: conn.Options{Dial: dial}, Timeout: time.Minute,
		})
		must(t, err)
		// Each connection gets all records of its partition with one fetch.
		if got.Records != 300 || got.Seconds != delay.Seconds() {
			t.Errorf("read %d records in %v s, want 300 in %v s", got.Records, got.Seconds, delay.Seconds())
		}
	})
}
