package zmtp

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// rawPeer is a peer that a test drives with raw bytes.
type rawPeer struct {
	t    testing.TB
	conn net.Conn
}

// dial connects a raw peer to a socket.
func dial(t testing.TB, endpoint string) rawPeer {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(endpoint, "tcp://"))
	if err != nil {
		t.Fatal(err)
	}
	return newRawPeer(t, conn)
}

func newRawPeer(t testing.TB, conn net.Conn) rawPeer {
	t.Helper()
	t.Cleanup(func() { _ = conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	return rawPeer{t, conn}
}

func (r rawPeer) write(parts ...[]byte) {
	r.t.Helper()
	if _, err := r.conn.Write(bytes.Join(parts, nil)); err != nil {
		r.t.Fatal(err)
	}
}

// expect reads as many bytes as parts contain, and compares them with parts.
func (r rawPeer) expect(parts ...[]byte) {
	r.t.Helper()
	want := bytes.Join(parts, nil)
	got := make([]byte, len(want))
	if n, err := io.ReadFull(r.conn, got); err != nil {
		r.t.Fatalf("%v after % x, want % x", err, got[:n], want)
	}
	if !bytes.Equal(got, want) {
		r.t.Fatalf("got % x\n%q, want % x\n%q", got, got, want, want)
	}
}

// expectEnd reads until the socket closes the connection.
func (r rawPeer) expectEnd() {
	r.t.Helper()
	_, err := io.Copy(io.Discard, r.conn)
	if e := net.Error(nil); errors.As(err, &e) && e.Timeout() {
		r.t.Fatal("the connection is not closed")
	}
	_ = r.conn.Close()
}

// greet performs the handshake as a socket of the given type and ZMTP 3 minor version.
func (r rawPeer) greet(socketType string, minor byte) {
	r.t.Helper()
	r.write(greeting(minor), ready(socketType))
	got := make([]byte, greetingSize)
	if _, err := io.ReadFull(r.conn, got); err != nil {
		r.t.Fatal(err)
	}
}

// greeting is spelled out here, so that it does not depend on the code under test.
func greeting(minor byte) []byte {
	return []byte("\xff\x00\x00\x00\x00\x00\x00\x00\x01\x7f\x03" + string([]byte{minor}) + "NULL" + strings.Repeat("\x00", 16) + "\x00" + strings.Repeat("\x00", 31))
}

func ready(socketType string) []byte {
	return command("READY", "\x0bSocket-Type\x00\x00\x00"+string([]byte{byte(len(socketType))})+socketType)
}

// command returns a short command frame, and message a message frame.
func command(name, rest string) []byte {
	return append([]byte{4, byte(1 + len(name) + len(rest)), byte(len(name))}, name+rest...)
}

func message(flags byte, body string) []byte {
	return append([]byte{flags, byte(len(body))}, body...)
}
