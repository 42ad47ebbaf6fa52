package listener

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"
)

// Clients from this host have this long to authenticate.
const (
	unauthenticatedHost = "10.6.6.6"
	authTimeout         = 20 * time.Second
)

// Unauthenticated clients that stall in a request hold little memory, and delay neither authenticated clients nor
// another's authentication.
func TestStalledUnauthenticatedClientsBlockNoOthers(t *testing.T) {
	withServer(t, Options{Budget: NewBudget(1 << 20)}, func(t *testing.T, w *fixture) {
		for _, size := range []int{smallFrame - 5, 500 << 10} {
			half := request(opEcho, 0, make([]byte, size)...)[:size-1]
			for range 150 {
				c := w.dialWithoutReading(unauthenticatedHost)
				go func() { _, _ = c.Write(half) }()
			}
			synctest.Wait()
		}
		if known, theirs := w.budget.InUse(), w.budget.unauthenticated.inUse(); known != 0 || theirs > maxUnauthenticatedBytes+512<<10 {
			t.Errorf("they hold %d bytes of known clients, and %d of their own", known, theirs)
		}
		began, c := time.Now(), w.dialFrom(unauthenticatedHost)
		c.send(request(opAuthenticate, 1, make([]byte, 4000)...))
		c.send(request(opEcho, 2, make([]byte, 600<<10)...))
		if got := c.responseIDs(); len(got) != 2 || time.Since(began) > 0 {
			t.Errorf("answers %v after %v", got, time.Since(began))
		}
		time.Sleep(authTimeout)
		if c.closed() || w.server.Stats().Open.Load() != 1 {
			t.Errorf("%d connections are open, want that of the login", w.server.Stats().Open.Load())
		}
	})
}

// An unauthenticated client cannot extend its timeout by sending requests or by not reading, and its responses do
// not pile up.
func TestUnauthenticatedClientCannotExtendTimeout(t *testing.T) {
	encrypted := encryptedOptions(t)
	encrypted.TLS.SessionTicketsDisabled = true // Tickets would block on the client that does not read.
	for _, o := range []Options{{}, encrypted} {
		withServer(t, o, func(t *testing.T, w *fixture) {
			w.dialWithoutReading(unauthenticatedHost).send(bytes.Repeat(request(opEcho, 1), 100))
			synctest.Wait()
			if n := w.handled.Load(); n != 1 {
				t.Errorf("%d responses wait", n)
			}
			c := w.dialFrom(unauthenticatedHost)
			for range 4 {
				c.send(request(opEcho, 1))
				time.Sleep(authTimeout / 4)
			}
			synctest.Wait()
			if n := w.server.Stats().Open.Load(); n != 0 {
				t.Errorf("%d connections are open", n)
			}
		})
	}
}
