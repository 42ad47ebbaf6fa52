package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

const plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required "

// TestLoginEnds: whatever version a client speaks, its login ends, and who renews it needs the password of now.
func TestLoginEnds(t *testing.T) {
	options := []string{
		"listeners=PLAINTEXT://127.0.0.1:9092,USERS://127.0.0.1:9093,OTHERS://127.0.0.1:9094",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT,OTHERS:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
		"listener.name.users.connections.max.reauth.ms=60000", "listener.name.others.plain.connections.max.reauth.ms=30000",
		"listener.name.users.plain.sasl.jaas.config=" + plainModule + "user_olga='castle';",
		"listener.name.others.plain.sasl.jaas.config=" + plainModule + `user_olga="castle";`,
	}
	inWorld(t, options, func(w *world) {
		knows := func(c *client) bool {
			c.conn.SetDeadline(time.Now().Add(time.Minute))
			return c.send(wire.NewMetadataRequest(), 9) && c.frame() != nil
		}
		if got := w.b.listeners.security("USERS"); got != 2 {
			t.Errorf("SASL_PLAINTEXT is registered as %d", got)
		}
		old := w.dialFrom(local, "127.0.0.1:9093")
		h := wire.NewSaslHandshakeRequest()
		h.Mechanism = "PLAIN"
		ask[*wire.SaslHandshakeResponse](old, h)
		q := wire.NewSaslAuthenticateRequest()
		q.AuthBytes = []byte("\x00olga\x00castle")
		if r := askAt[*wire.SaslAuthenticateResponse](old, q, 0); r.ErrorCode != 0 || !knows(old) {
			t.Errorf("%d", r.ErrorCode)
		}
		time.Sleep(61 * time.Second)
		if knows(old) {
			t.Error("the login of a client that speaks version 0 counts for ever")
		}

		other := w.dialFrom(local, "127.0.0.1:9094")
		if life, refusal := other.logIn(sasl.Plain("olga", "castle")); life != 30*time.Second || refusal != "" {
			t.Errorf("the life of a mechanism's logins: %v, %q", life, refusal)
		}

		c := w.dialFrom(local, "127.0.0.1:9093")
		if _, refusal := c.logIn(sasl.Plain("olga", "castle")); refusal != "" {
			t.Error(refusal)
		}
		w.setFor("1", "listener.name.users.plain.sasl.jaas.config="+plainModule+`user_olga="village";`)
		if _, refusal := w.dialFrom(local, "127.0.0.1:9093").logIn(sasl.Plain("olga", "village")); refusal != "" {
			t.Errorf("new password: %s", refusal)
		}
		if _, refusal := c.logIn(sasl.Plain("olga", "castle")); !strings.Contains(refusal, "Invalid username") {
			t.Errorf("a login is renewed with the password of before: %q", refusal)
		}
	})
}

// TestLoginOfOldClients: those that know no SaslAuthenticate send the bare words of the mechanism.
func TestLoginOfOldClients(t *testing.T) {
	options := []string{
		"listeners=PLAINTEXT://127.0.0.1:9092,USERS://127.0.0.1:9093",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
		"listener.name.users.plain.sasl.jaas.config=" + plainModule + `user_olga="castle" "user_K., =ö"="ä ,=\"";`,
	}
	inWorld(t, options, func(w *world) {
		for words, want := range map[string]bool{"\x00olga\x00castle": true, "\x00K., =ö\x00ä ,=\"": true, "\x00olga\x00village": false, "x": false} {
			c := w.dialFrom(local, "127.0.0.1:9093")
			h := wire.NewSaslHandshakeRequest()
			h.Mechanism = "PLAIN"
			askAt[*wire.SaslHandshakeResponse](c, h, 0)
			if _, err := c.conn.Write(append([]byte{0, 0, 0, byte(len(words))}, words...)); err != nil {
				t.Fatal(err)
			}
			if in := c.frame() != nil && c.send(wire.NewMetadataRequest(), 9) && c.frame() != nil; in != want {
				t.Errorf("%q: let in: %v", words, in)
			}
		}
	})
}

// TestLoginKeepsMechanism: a login is renewed by the mechanism that it began with.
func TestLoginKeepsMechanism(t *testing.T) {
	options := []string{
		"listeners=PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9093", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "connections.max.reauth.ms=60000",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=" + plainModule + `user_olga="castle";`,
	}
	inWorld(t, options, func(w *world) {
		c := w.dialFrom(local, "127.0.0.1:9093")
		if _, refusal := c.logIn(sasl.Plain("olga", "castle")); refusal != "" {
			t.Error(refusal)
		}
		h := wire.NewSaslHandshakeRequest()
		h.Mechanism = "SCRAM-SHA-256"
		if r := ask[*wire.SaslHandshakeResponse](c, h); r.ErrorCode != 0 || c.lives() {
			t.Errorf("error %d, or the connection stays", r.ErrorCode)
		}
	})
}
