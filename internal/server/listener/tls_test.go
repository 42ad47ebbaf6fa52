package listener

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func encryptedOptions(t *testing.T) Options {
	t.Helper()
	const file = "../../security/keystore/testdata/server.pem"
	own, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	return Options{TLS: &tls.Config{Certificates: []tls.Certificate{own}}}
}

// Sessions and clients see the same requests and responses with TLS as without.
func TestTLSIsTransparent(t *testing.T) {
	for seed := range uint64(30) {
		testOrder(t, encryptedOptions(t), seed, false)
		testOrder(t, encryptedOptions(t), seed, true)
	}
}

// A client that starts no handshake or speaks another protocol is soon disconnected, and does not delay others.
func TestTLSHandshakeTimeout(t *testing.T) {
	withServer(t, encryptedOptions(t), func(t *testing.T, w *fixture) {
		for range 1000 {
			if _, err := w.l.dial("10.0.0.2"); err != nil {
				t.Fatal(err)
			}
		}
		c := w.dial()
		c.send(request(opEcho, 1))
		if got := c.responseIDs(); len(got) != 1 {
			t.Errorf("answers %v", got)
		}
		time.Sleep(handshakeTimeout + time.Second)
		synctest.Wait()
		if n := w.server.Stats().Open.Load(); n != 1 {
			t.Errorf("%d connections are open", n)
		}
		failed := w.server.Stats().FailedHandshakes.Load()
		plain, err := w.l.dial("10.0.0.3")
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = plain.Write(request(opEcho, 2)) }()
		synctest.Wait()
		d := w.dropped()
		if last := d[len(d)-1]; !strings.Contains(last.Error(), "does not speak TLS") {
			t.Error(last)
		}
		if n := w.server.Stats().FailedHandshakes.Load() - failed; n != 1 {
			t.Errorf("%d failed handshakes were counted", n)
		}
		if _, err := w.l.dial("10.0.0.4"); err != nil { // This connection is still open when the server stops.
			t.Fatal(err)
		}
	})
}

// If a client speaks TLS to a plaintext listener, the broker's log says so.
func TestTLSOnPlaintextListenerIsReported(t *testing.T) {
	withServer(t, Options{}, func(t *testing.T, w *fixture) {
		nc, err := w.l.dial("10.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		if err := tls.Client(nc, &tls.Config{ServerName: "castle"}).Handshake(); err == nil {
			t.Error("a TLS handshake succeeded on a plaintext listener")
		}
		synctest.Wait()
		if d := w.dropped(); len(d) != 1 || !errors.Is(d[0], errFrameSize) || !strings.Contains(d[0].Error(), "speaks TLS") {
			t.Errorf("%v", d)
		}
	})
}

// One port serves clients with and without TLS once it has a certificate.
func TestOnePortServesTLSAndPlaintext(t *testing.T) {
	var config atomic.Pointer[tls.Config]
	withServer(t, Options{OptionalTLS: config.Load}, func(t *testing.T, w *fixture) {
		echo := func(encrypted bool) error {
			nc, err := w.l.dial("10.0.0.1")
			if err != nil {
				return err
			}
			defer nc.Close()
			if encrypted {
				nc = tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
			}
			q := request(opEcho, 1, 'K')
			if _, err := nc.Write(q); err != nil {
				return err
			}
			want := expectedResponse(q[4:])
			got := make([]byte, len(want))
			if _, err = io.ReadFull(nc, got); err == nil && !bytes.Equal(got, want) {
				t.Errorf("answer %x, want %x", got, want)
			}
			return err
		}
		if echo(true) == nil {
			t.Error("TLS without a certificate")
		}
		config.Store(encryptedOptions(t).TLS)
		if err := errors.Join(echo(true), echo(false)); err != nil {
			t.Error(err)
		}
		if _, err := w.l.dial("10.0.0.2"); err != nil { // This client has sent nothing when the server stops.
			t.Fatal(err)
		}
	})
}

// A client that does not read its response is disconnected after the idle timeout, as without TLS.
func TestTLSClientThatDoesNotReadTimesOut(t *testing.T) {
	o := encryptedOptions(t)
	o.Idle, o.TLS.SessionTicketsDisabled = time.Minute, true // Disable session tickets, because writing them would also block on this client.
	for _, op := range []byte{opEcho, opViews, opLarge} {
		withServer(t, o, func(t *testing.T, w *fixture) {
			c := w.dialWithoutReading("10.0.0.1")
			if _, err := c.Write(request(op, 1)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(o.Idle + handshakeTimeout)
			synctest.Wait()
			if n := w.server.Stats().Open.Load(); n != 0 {
				t.Errorf("%c: %d connections are open", op, n)
			}
		})
	}
}

func TestTLSClientThatDoesNotReadDoesNotBlockStop(t *testing.T) {
	o := encryptedOptions(t)
	o.Idle, o.TLS.SessionTicketsDisabled = time.Hour, true
	for _, op := range []byte{opEcho, opViews, opLarge} {
		withServer(t, o, func(t *testing.T, w *fixture) {
			c := w.dialWithoutReading("10.0.0.1")
			if _, err := c.Write(request(op, 1)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			w.server.Stop(ctx)
			if took := time.Since(began); took > time.Second {
				t.Errorf("%c: stopping took %v", op, took)
			}
		})
	}
}
