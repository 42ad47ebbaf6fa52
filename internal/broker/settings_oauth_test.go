package broker

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

func TestOAuthSettings(t *testing.T) {
	//test:norace
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "keys.json")
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1"}}})
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	const prefix = "listener.name.strict."
	options := []string{
		"listeners=PLAINTEXT://127.0.0.1:9092,STRICT://127.0.0.1:9093,LAX://127.0.0.1:9094", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,STRICT:SASL_PLAINTEXT,LAX:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=file://" + file, "sasl.oauthbearer.jwks.endpoint.refresh.ms=60000",
		prefix + "sasl.oauthbearer.expected.issuer=castle", prefix + "sasl.oauthbearer.expected.audience=letters", prefix + "sasl.oauthbearer.sub.claim.name=name",
		prefix + "sasl.oauthbearer.clock.skew.seconds=1", "sasl.oauthbearer.allow.unverified.issuer=true", "sasl.oauthbearer.allow.unverified.audience=true",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:olga;User:ANONYMOUS",
	}
	withBroker(t, options, func(w *fixture) {
		f := func(port string, claims map[string]any, want wire.ErrorCode) *client {
			t.Helper()
			claims["iat"] = time.Now().Unix()
			token, err := jwt.Signed(signer).Claims(claims).Serialize()
			if err != nil {
				t.Fatal(err)
			}
			c := w.dialFrom(clientIP, "127.0.0.1:"+port)
			lifetime, rejection := c.authenticate(sasl.OAuthBearer(func(context.Context) (string, error) { return token, nil }, nil))
			if want == wire.SaslAuthenticationFailed {
				if !strings.Contains(rejection, "the broker rejected the token") {
					t.Errorf("%v: %q", claims, rejection)
				}
				return c
			}
			if rejection != "" || lifetime <= 0 || lifetime > time.Minute {
				t.Errorf("%v: %q, for %v", claims, rejection, lifetime)
			}
			req := wire.NewDescribeLogDirsRequest()
			if e := wire.ErrorCode(roundTrip[*wire.DescribeLogDirsResponse](c, req).ErrorCode); e != want {
				t.Errorf("%v: %v", claims, e)
			}
			return c
		}
		soon := time.Now().Add(time.Minute).Unix()
		f("9093", map[string]any{"iss": "castle", "aud": "letters", "name": "olga", "sub": "x", "exp": soon}, wire.None)
		f("9093", map[string]any{"iss": "village", "aud": "letters", "name": "olga", "exp": soon}, wire.SaslAuthenticationFailed)
		f("9093", map[string]any{"iss": "castle", "aud": "diary", "name": "olga", "exp": soon}, wire.SaslAuthenticationFailed)
		f("9093", map[string]any{"iss": "castle", "aud": "letters", "name": "olga", "exp": time.Now().Add(-5 * time.Second).Unix()}, wire.SaslAuthenticationFailed)
		c := f("9094", map[string]any{"sub": "olga", "exp": soon}, wire.None)
		f("9094", map[string]any{"sub": "ivan", "exp": soon}, wire.ClusterAuthorizationFailed)
		if !strings.Contains(w.log.String(), `issuer \"village\", want \"castle\"`) {
			t.Errorf("the log does not say why:\n%s", w.log.String())
		}

		// After a dynamic change of the issuer, tokens of the old one are rejected.
		w.alterConfigs(brokerResource, "1", prefix+"sasl.oauthbearer.expected.issuer=village")
		f("9093", map[string]any{"iss": "castle", "aud": "letters", "name": "olga", "exp": soon}, wire.SaslAuthenticationFailed)
		f("9093", map[string]any{"iss": "village", "aud": "letters", "name": "olga", "exp": soon}, wire.None)

		// The session expires with the token.
		time.Sleep(time.Minute + time.Second)
		if c.conn.SetDeadline(time.Now().Add(time.Minute)); c.send(wire.NewMetadataRequest(), 9) && c.readFrame() != nil {
			t.Error("a session outlives its token")
		}
		// A key that the issuer no longer publishes is not accepted.
		if err := os.WriteFile(file, []byte(strings.Replace(string(text), `"kid":"1"`, `"kid":"2"`, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		f("9094", map[string]any{"sub": "olga", "exp": time.Now().Add(time.Minute).Unix()}, wire.SaslAuthenticationFailed)
	})
}
