package listener

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

func tcpPair(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

func TestSocketOfAStalledClientHoldsNoMoreThanIsCharged(t *testing.T) {
	_, server := tcpPair(t)
	limitUnsent(server, minAllowance/2)
	for unsentBytes(server) < minAllowance/2 {
		server.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
		if _, err := server.Write(make([]byte, 8<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("the write has ended with %v", err)
		}
	}
	if unsent := unsentBytes(server); unsent > sendOverhead {
		t.Errorf("the socket holds %d unsent bytes", unsent)
	}
}

func TestReadingIsProgressWithinOneWrite(t *testing.T) {
	client, server := tcpPair(t)
	o := output{conn: &Conn{socket: server}}
	before := o.progress()
	server.Write([]byte("hello")) // The socket is empty before and after, and the writes are not counted.
	if _, err := io.ReadFull(client, make([]byte, 5)); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); o.progress() == before; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the client's progress is not seen")
		}
	}
}

func TestClosedPeerIsSeenBehindUnreadData(t *testing.T) {
	client, server := tcpPair(t)
	client.Write([]byte("hello"))
	if _, err := io.ReadFull(server, make([]byte, 1)); err != nil || hasPeerClosed(server) {
		t.Fatalf("an open connection counts as closed; error %v", err)
	}
	client.Close()
	for deadline := time.Now().Add(time.Minute); !hasPeerClosed(server); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the close is not seen")
		}
	}
}

func TestThrottledConnectionsShareALimitForReceiveBuffers(t *testing.T) {
	const clients, memory = 8, 16 * 8 * minReceiveBuffer
	s := &Server{opts: Options{Budget: NewNodeBudget(1<<20, memory)}}
	var conns []*Conn
	for range clients {
		_, socket := tcpPair(t)
		limitReceiveBuffer(socket, 4<<20) // As after a fast transfer.
		conns = append(conns, &Conn{server: s, socket: socket})
	}
	total := func() (bytes int) {
		for _, c := range conns {
			bytes += receiveBuffer(c.socket)
		}
		return bytes
	}
	before := total()
	for i := range 2 * clients {
		conns[i%clients].limitInput(time.Hour)
	}
	if after := total(); before <= memory/16 || after > memory/16 {
		t.Errorf("the buffers had %d bytes, and now have %d", before, after)
	}
	for _, c := range conns {
		c.releaseInput(true)
		c.limitInput(time.Hour)
	}
	if n := s.opts.Budget.throttledInputs.holders.Load(); n != 0 {
		t.Errorf("%d closed connections still count", n)
	}
}
