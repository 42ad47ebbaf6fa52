package broker

import (
	"bytes"
	"testing"

	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

func TestDelegationSettings(t *testing.T) {
	//test:norace
	create := func(want wire.ErrorCode, options ...string) (r *wire.CreateDelegationTokenResponse, again []byte) {
		t.Helper()
		withBroker(t, append(options, "listeners=PLAINTEXT://127.0.0.1:9092,USERS://127.0.0.1:9093", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT",
			"sasl.enabled.mechanisms=PLAIN", `listener.name.users.plain.sasl.jaas.config=PlainLoginModule required user_olga=a;`), func(w *fixture) {
			authenticate := func() *client {
				c := w.dialFrom(clientIP, "127.0.0.1:9093")
				if _, rejection := c.authenticate(sasl.Plain("olga", "a")); rejection != "" {
					t.Fatal(rejection)
				}
				return c
			}
			req := wire.NewCreateDelegationTokenRequest()
			req.MaxLifetimeMs = -1
			if r = roundTrip[*wire.CreateDelegationTokenResponse](authenticate(), req); wire.ErrorCode(r.ErrorCode) != want {
				t.Errorf("%q: %v, want %v", options, wire.ErrorCode(r.ErrorCode), want)
			}
			if want == wire.None { // The token must survive a restart.
				w.restart()
				all := wire.NewDescribeDelegationTokenRequest()
				all.Owners = nil
				if got := roundTrip[*wire.DescribeDelegationTokenResponse](authenticate(), all); len(got.Tokens) == 1 {
					again = got.Tokens[0].Hmac
				}
			}
		})
		return r, again
	}
	create(wire.DelegationTokenAuthDisabled)
	r, again := create(wire.None, "delegation.token.secret.key=castle", "delegation.token.expiry.time.ms=100000", "delegation.token.max.lifetime.ms=500000")
	if r.ExpiryTimestampMs-r.IssueTimestampMs != 100000 || r.MaxTimestampMs-r.IssueTimestampMs != 500000 || !bytes.Equal(r.Hmac, again) {
		t.Errorf("%+v, then %x", r, again)
	}
}
