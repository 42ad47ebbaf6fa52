package broker

import (
	"testing"

	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// Kafka 4.4.0 responds to one ApiVersions request before the SASL handshake, to none during authentication, and to
// any number after authentication.
func TestApiVersionsDuringSASL(t *testing.T) {
	options := []string{
		"listeners=PLAINTEXT://127.0.0.1:9092,SASL_PLAINTEXT://127.0.0.1:9093", "sasl.enabled.mechanisms=PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=x required user_olga=a;",
	}
	withBroker(t, options, func(w *fixture) {
		c := w.dialFrom(clientIP, "127.0.0.1:9093")
		if !c.isAlive() || c.isAlive() {
			t.Error("want exactly one response before the handshake")
		}

		c = w.dialFrom(clientIP, "127.0.0.1:9093")
		roundTrip[*wire.SaslHandshakeResponse](c, &wire.SaslHandshakeRequest{Mechanism: "PLAIN"})
		if code := wire.ErrorCode(roundTripVersion[*wire.ApiVersionsResponse](c, wire.NewApiVersionsRequest(), 2).ErrorCode); code != wire.IllegalSaslState {
			t.Errorf("after the handshake: %v", code)
		}
		if c.send(&wire.SaslAuthenticateRequest{AuthBytes: []byte("\x00olga\x00a")}, 1) && c.readFrame() != nil {
			t.Error("authentication continues after ILLEGAL_SASL_STATE")
		}

		c = w.dialFrom(clientIP, "127.0.0.1:9093")
		if _, rejection := c.authenticate(sasl.Plain("olga", "a")); rejection != "" || !c.isAlive() || !c.isAlive() {
			t.Errorf("after authentication: %q", rejection)
		}
	})
}
