package rawsocket

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"
)

func pair(t *testing.T) (near net.Conn, far *net.TCPConn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if near, err = net.Dial("tcp", l.Addr().String()); err == nil {
		far, err = l.AcceptTCP()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		near.Close()
		far.Close()
	})
	return Wrap(near), far
}

func TestTransfersMoreThanTheSocketHolds(t *testing.T) {
	near, far := pair(t)
	far.SetWriteBuffer(16 << 10)
	sent := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(sent)
	go func() {
		w := Wrap(far)
		defer w.Close()
		for piece := range slices.Chunk(sent, 60_000) {
			if n, err := w.Write(piece); n != len(piece) || err != nil {
				t.Errorf("wrote %d of %d bytes: %v", n, len(piece), err)
			}
		}
	}()
	if got, err := io.ReadAll(near); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("received %d bytes: %v", len(got), err)
	}
}

func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	for want, cause := range map[error]func(near net.Conn, far *net.TCPConn){
		os.ErrDeadlineExceeded: func(near net.Conn, _ *net.TCPConn) { near.SetDeadline(time.Now().Add(10 * time.Millisecond)) },
		net.ErrClosed:          func(near net.Conn, _ *net.TCPConn) { time.AfterFunc(10*time.Millisecond, func() { near.Close() }) },
		syscall.ECONNRESET: func(_ net.Conn, far *net.TCPConn) {
			far.SetLinger(0)
			far.Close()
		},
	} {
		for op, transfer := range map[string]func(net.Conn, []byte) (int, error){"read": net.Conn.Read, "write": net.Conn.Write} {
			near, far := pair(t)
			cause(near, far)
			var err error
			for b := make([]byte, 4096); err == nil; {
				_, err = transfer(near, b)
			}
			if failed, ok := err.(*net.OpError); !ok || failed.Op != op || !errors.Is(err, want) && !errors.Is(err, syscall.EPIPE) {
				t.Errorf("%s: %v, want %v", op, err, want)
			}
		}
	}
}
