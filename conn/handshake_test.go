package conn

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// alertedConn behaves like a TLS 1.3 connection whose peer rejects the client certificate.
type alertedConn struct{ net.Conn }

func (alertedConn) Write(b []byte) (int, error) { return len(b), nil }

func (alertedConn) Read([]byte) (int, error) {
	return 0, &net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}
}

// Nodes set up TLS in their Dial function, and leave Options.TLS nil.
func TestAlertOfDialersOwnTLSIsAnError(t *testing.T) {
	c := New("castle:9093", Options{Dial: func(context.Context, string) (net.Conn, error) {
		near, _ := net.Pipe()
		return alertedConn{near}, nil
	}})
	defer c.Close()
	if _, err := c.Do(t.Context(), wire.NewMetadataRequest()); !errors.Is(err, ErrTLS) {
		t.Errorf("%v, want %v", err, ErrTLS)
	}
}
