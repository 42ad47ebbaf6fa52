package listener

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
)

// recordingConn keeps what is written to it, and counts the writes.
type recordingConn struct {
	net.Conn
	bytes  []byte
	writes int
}

func (c *recordingConn) Write(b []byte) (int, error) {
	c.bytes = append(c.bytes, b...)
	c.writes++
	return len(b), nil
}

type bytesView []byte

func (v bytesView) Size() int                          { return len(v) }
func (v bytesView) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(v).WriteTo(w) }
func (v bytesView) Close()                             {}

// A fetch response has a header and a view for each partition. Small ones share a write, and the socket is corked only
// if there are several writes.
func TestSmallViewsShareOneWrite(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	f := func(wantWrites int, wantCork bool, viewSizes ...int) {
		t.Helper()
		socket := &recordingConn{}
		c := newConn(NewServer(Options{Budget: NewBudget(1 << 20)}), socket)
		corked, everCorked := false, false
		c.sender.cork = func(on bool) { corked, everCorked = on, true }
		a := &Response{state: responseReady}
		var want []byte
		for _, size := range viewSizes {
			piece := make([]byte, 40+size)
			random.Read(piece)
			want, a.out = append(want, piece...), append(a.out, piece[:40]...)
			a.Insert(len(a.out), bytesView(piece[40:]))
		}
		if err := c.sender.send(&c.reader, []*Response{a}); err != nil || !bytes.Equal(socket.bytes, want) {
			t.Fatalf("views %v: sent %d bytes that differ from the %d expected; error %v", viewSizes, len(socket.bytes), len(want), err)
		}
		if got := c.server.stats.BytesOut.Load(); got != uint64(len(want)) {
			t.Errorf("views %v: counted %d bytes, want %d", viewSizes, got, len(want))
		}
		if socket.writes != wantWrites || everCorked != wantCork || corked {
			t.Errorf("views %v: %d writes, corked %v, left corked %v; want %d writes, corked %v", viewSizes, socket.writes, everCorked, corked, wantWrites, wantCork)
		}
	}
	f(1, false, 1000)
	f(1, false, 1000, 0, 16<<10, 1, maxCoalescedPiece-1)
	f(2, true, maxCoalescedPiece)
	f(3, true, 1000, 1<<20, 1000, 1000)
	f(3, true, 30<<10, 30<<10, 30<<10, 30<<10) // On a TCP socket, the first two writes are one writev.
}

type observedConn struct {
	recordingConn
	onWrite func([]byte)
}

func (c *observedConn) Write(b []byte) (int, error) {
	c.onWrite(b)
	return c.recordingConn.Write(b)
}

// A connection that waits for a slow client holds neither a copy of the shared bytes nor a buffer. The bytes still count
// against its queue, because it may be the only one that keeps them alive.
func TestSharedBytesAreCountedButNotCopied(t *testing.T) {
	shared, socket := bytes.Repeat([]byte("s"), maxCoalescedPiece), &observedConn{}
	c := newConn(NewServer(Options{Budget: NewBudget(1 << 20)}), socket)
	socket.onWrite = func(b []byte) {
		if len(b) >= len(shared) && (&b[0] != &shared[0] || c.sender.coalesced != nil || c.mu.bytes < len(shared)) {
			t.Errorf("copied: %v; buffer of %d bytes; %d bytes counted", &b[0] != &shared[0], cap(c.sender.coalesced), c.mu.bytes)
		}
	}
	c.enqueue().SendShared([]byte("own"), shared)
	c.reader.pause()
	c.enqueue().Send([]byte("next")) // This reuses the Response.
	c.reader.pause()
	if string(socket.bytes) != "own"+string(shared)+"next" || c.mu.bytes != 0 {
		t.Errorf("sent %d bytes, and %d are still counted", len(socket.bytes), c.mu.bytes)
	}
}
