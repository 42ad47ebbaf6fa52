package conn_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// saslBroker is a broker that requires a SASL password and grants sessions of ten seconds.
func saslBroker(nc net.Conn) {
	if serveApiVersions(nc, map[wire.Key][2]int16{wire.MetadataKey: {0, 9}, wire.SaslHandshakeKey: {0, 1}, wire.SaslAuthenticateKey: {0, 2}}) != nil {
		return
	}
	began := time.Now()
	known := false
	for {
		h, req, err := readRequest(nc)
		if err != nil || time.Since(began) > 10*time.Second {
			return
		}
		resp := req.NewResponse()
		switch q := req.(type) {
		case *wire.SaslHandshakeRequest:
			if known {
				return
			}
			if q.Mechanism != "PLAIN" {
				r := resp.(*wire.SaslHandshakeResponse)
				r.ErrorCode, r.Mechanisms = int16(wire.UnsupportedSaslMechanism), []string{"PLAIN"}
			}
		case *wire.SaslAuthenticateRequest:
			r := resp.(*wire.SaslAuthenticateResponse)
			r.SessionLifetimeMs = 10_000
			if known = string(q.AuthBytes) == "\x00olga\x00castle"; !known {
				r.ErrorCode = int16(wire.SaslAuthenticationFailed)
			}
		default:
			if !known {
				return
			}
			time.Sleep(time.Second)
		}
		if respond(nc, h.Version, h.CorrelationID, resp) != nil {
			return
		}
	}
}

// This broker does not renew sessions, so a new connection takes over, and no request fails.
func TestReauthenticationLosesNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeBroker{serve: saslBroker}
		c := conn.New("broker:9092", conn.Options{Dial: f.dial, SASL: sasl.Plain("olga", "castle")})
		for range 30 {
			done := make(chan error, 1)
			if err := c.Send(t.Context(), requestTopic("a"), func(_ wire.Response, err error) { done <- err }); err != nil {
				t.Fatal(err)
			}
			if _, err := c.Do(t.Context(), requestTopic("b")); err != nil {
				t.Fatal(err)
			}
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		if n := f.dials.Load(); n < 6 || n > 8 {
			t.Errorf("%d connections for 60 s", n)
		}
		c.Close()
		f.all.Wait()
	})
}

func TestFailedAuthenticationReportsCause(t *testing.T) {
	f := func(m sasl.Mechanism, want string) {
		t.Helper()
		b := &fakeBroker{serve: saslBroker}
		c := conn.New("broker:9092", conn.Options{Dial: b.dial, SASL: m})
		if _, err := c.Do(t.Context(), requestTopic("a")); !errors.Is(err, conn.ErrAuthentication) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v", err)
		}
		c.Close()
		b.all.Wait()
	}
	f(sasl.Plain("olga", "forest"), "SASL_AUTHENTICATION_FAILED")
	f(sasl.ScramSHA256("olga", "castle"), "the broker supports the mechanisms [PLAIN]")
}

// The error explains a mismatch between TLS and plaintext, in either direction.
func TestTLSMismatchIsExplained(t *testing.T) {
	f := func(o conn.Options, response, want string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			o.Dial = func(context.Context, string) (net.Conn, error) {
				clientAPI, brokerAPI := net.Pipe()
				go func() {
					defer brokerAPI.Close()
					_, _ = brokerAPI.Read(make([]byte, 10_000))
					if response != "" {
						_, _ = brokerAPI.Write([]byte(response))
					}
				}()
				return clientAPI, nil
			}
			c := conn.New("broker:9092", o)
			defer c.Close()
			if _, err := c.Do(t.Context(), requestTopic("a")); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		})
	}
	f(conn.Options{}, "", "it may want TLS")
	f(conn.Options{}, "\x15\x03\x03\x00\x02\x02\x0a", "the broker speaks TLS")
	f(conn.Options{TLS: new(tls.Config)}, "", "the listener may not use TLS")
}
