package listener

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"
)

// Who comes from there has so long to log in.
const (
	strangersHost = "10.6.6.6"
	strangersTime = 20 * time.Second
)

// Strangers that stall amid their requests hold little, and keep neither known clients nor a login waiting.
func TestStrangersStall(t *testing.T) {
	inWorld(t, Options{Budget: NewBudget(1 << 20)}, func(t *testing.T, w *world) {
		for _, size := range []int{smallFrame - 5, 500 << 10} {
			half := request(opEcho, 0, make([]byte, size)...)[:size-1]
			for range 150 {
				c := w.deaf(strangersHost)
				go func() { _, _ = c.Write(half) }()
			}
			synctest.Wait()
		}
		if known, theirs := w.budget.InUse(), w.budget.strangers.inUse(); known != 0 || theirs > maxStrangers+512<<10 {
			t.Errorf("they hold %d bytes of known clients, and %d of their own", known, theirs)
		}
		began, c := time.Now(), w.dialFrom(strangersHost)
		c.send(request(opLogIn, 1, make([]byte, 4000)...))
		c.send(request(opEcho, 2, make([]byte, 600<<10)...))
		if got := c.got(); len(got) != 2 || time.Since(began) > 0 {
			t.Errorf("answers %v after %v", got, time.Since(began))
		}
		time.Sleep(strangersTime)
		if c.closed() || w.server.Stats().Open.Load() != 1 {
			t.Errorf("%d connections are open, want that of the login", w.server.Stats().Open.Load())
		}
	})
}

// A stranger gains no time by talking, or by taking no answers, and those do not pile up.
func TestStrangersTimeEnds(t *testing.T) {
	encrypted := encryptedOptions(t)
	encrypted.TLS.SessionTicketsDisabled = true // They would wait for the deaf one.
	for _, o := range []Options{{}, encrypted} {
		inWorld(t, o, func(t *testing.T, w *world) {
			w.deaf(strangersHost).send(bytes.Repeat(request(opEcho, 1), 100))
			synctest.Wait()
			if n := w.handled.Load(); n != 1 {
				t.Errorf("%d answers wait", n)
			}
			c := w.dialFrom(strangersHost)
			for range 4 {
				c.send(request(opEcho, 1))
				time.Sleep(strangersTime / 4)
			}
			synctest.Wait()
			if n := w.server.Stats().Open.Load(); n != 0 {
				t.Errorf("%d connections are open", n)
			}
		})
	}
}
