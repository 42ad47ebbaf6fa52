package simulation

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	sp "github.com/barnabas-log/barnabas/internal/share/sharepartition"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// A member holds a record over several SASL sessions, while it is busy and while it is idle. A new connection would lose the lock.
func TestReauthenticationKeepsShareLocks(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		for _, host := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"} {
			all := strings.ReplaceAll("CLIENTS://@:9092,NODES://@:9093,USERS://@:9094", "@", host)
			n := c.prepare(t, shareSetup(
				"listeners="+all, "advertised.listeners="+all, "inter.broker.listener.name=NODES", "connections.max.reauth.ms=4000",
				"listener.security.protocol.map=CLIENTS:PLAINTEXT,NODES:PLAINTEXT,USERS:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
				"listener.name.users.plain.sasl.jaas.config=x required user_olga=inn;",
			))
			if n.join = "10.0.0.1:9093"; host == "10.0.0.1" {
				n.join = ""
			}
			n.start(c.rng.Uint64())
			must(t, n.await())
		}
		w := c.addPlainWriter(t, 1, nil)
		w.putMany(t, 1)
		w.newQueue(t, "g", fromEarliest)
		s := w.join(t, "g", "a")
		address := strings.Replace(s.conn.Address(), ":9092", ":9094", 1)
		s.conn = conn.New(address, conn.Options{Dial: w.host.dial, SASL: sasl.Plain("olga", "inn")})
		defer s.conn.Close()
		s.expect(t, "0-0x1")
		var busy sync.WaitGroup
		for range 4 {
			busy.Go(func() {
				for began := time.Now(); time.Since(began) < 10*time.Second; time.Sleep(20 * time.Millisecond) {
					if _, err := s.conn.Do(t.Context(), wire.NewMetadataRequest()); err != nil {
						t.Error(err)
					}
				}
			})
		}
		busy.Wait()
		time.Sleep(10 * time.Second)
		s.expect(t, "", acknowledge(0, 0, sp.Accept))
	})
}
