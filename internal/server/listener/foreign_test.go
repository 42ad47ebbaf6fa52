package listener

import (
	"errors"
	"log/slog"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/server/admission"
)

// stuckBacklog is a runtime whose rounds end only once the channel is closed.
type stuckBacklog chan struct{}

func (stuckBacklog) Runnable() int { return 1 }
func (b stuckBacklog) Drain()      { <-b }

func TestForeignReadsWaitForATurn(t *testing.T) {
	f := func(timeout time.Duration, want error) {
		t.Helper()
		backlog := make(stuckBacklog)
		s := admission.New(backlog)
		defer s.Close()
		for !s.IsShort(time.Now()) {
			runtime.Gosched()
		}
		tcp, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		l := AdmitReads(tcp, s, timeout, slog.New(slog.DiscardHandler))
		defer l.Close()
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		client.Write([]byte("hello"))
		read := make(chan error, 1)
		go func() {
			_, err := server.Read(make([]byte, 5))
			read <- err
		}()
		for waiting, _ := s.Stats(); waiting == 0; waiting, _ = s.Stats() {
			if runtime.Gosched(); len(read) > 0 {
				t.Error("the read has returned without a turn")
				break
			}
		}
		close(backlog)
		if err := <-read; !errors.Is(err, want) {
			t.Errorf("timeout %v: %v, want %v", timeout, err, want)
		}
		server.Close()
		if hosts := len(l.(*foreignListener).hosts.byAddress); hosts != 0 {
			t.Errorf("%d hosts are left", hosts)
		}
	}
	f(time.Hour, nil)
	f(-1, errWaitedTooLong)
}

func TestForeignLeakLeavesTheReserve(t *testing.T) {
	s := admission.New(make(stuckBacklog))
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := AdmitReads(tcp, s, time.Hour, slog.New(slog.DiscardHandler)).(*foreignListener)
	l.descriptors = 0 // All descriptors are in the reserve.
	accepted := make(chan net.Conn, 2*minReserveShare)
	go func() {
		defer close(accepted)
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			accepted <- c
			c.Write([]byte{1})
		}
	}()
	for i := range 2 * minReserveShare {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if _, err := client.Read(make([]byte, 1)); (err == nil) != (i < minReserveShare) {
			t.Errorf("connection %d: %v", i, err)
		}
	}
	l.Close()
	for c := range accepted {
		c.Close()
	}
	if n := l.open.Load(); n != 0 {
		t.Errorf("%d connections are still counted", n)
	}
}
