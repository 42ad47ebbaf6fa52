package clientconfig

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

const oauthProperties = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n"

// startIssuer serves a token endpoint that gets its tokens from token. It returns the client property with the
// endpoint's URL.
func startIssuer(t *testing.T, token func(*http.Request) string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"access_token": token(r), "expires_in": 3600}) // The client reports a failure.
	}))
	t.Cleanup(s.Close)
	return oauthProperties + "sasl.oauthbearer.token.endpoint.url=" + s.URL + "\n"
}

func TestClientCredentials(t *testing.T) {
	t.Setenv("BARNABAS_TOKEN", "of-another-cluster")
	var requests atomic.Int32
	endpoint := startIssuer(t, func(r *http.Request) string {
		requests.Add(1)
		id, secret, _ := r.BasicAuth()
		return strings.Join([]string{r.FormValue("grant_type"), id, secret, r.FormValue("scope")}, "/")
	})
	for _, credentials := range []string{
		`sasl.jaas.config=M required clientId="olga" clientSecret="castle" scope="kafka" extension_pool="7";`,
		"sasl.oauthbearer.client.credentials.client.id=olga\nsasl.oauthbearer.client.credentials.client.secret=castle\nsasl.oauthbearer.scope=kafka\n" +
			`sasl.jaas.config=M required clientSecret="outdated" extension_pool="7";`,
		"sasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=olga\nsasl.oauthbearer.client.secret=castle\nsasl.oauthbearer.scope=kafka\nsasl.oauthbearer.extensions=pool=7",
	} {
		o, err := optionsOf(endpoint + credentials)
		if err != nil {
			t.Fatal(err)
		}
		requests.Store(0)
		for range 2 {
			if got := begin(t, o.SASL); got != "n,,\x01auth=Bearer client_credentials/olga/castle/kafka\x01pool=7\x01\x01" {
				t.Errorf("%s\nsent %q", credentials, got)
			}
		}
		if n := requests.Load(); n != 1 {
			t.Errorf("two connections made %d token requests", n)
		}
	}
	t.Setenv("BARNABAS_TOKEN", "")
	if _, err := optionsOf(endpoint); err == nil || !strings.Contains(err.Error(), "no client credentials") {
		t.Errorf("without credentials: %v", err)
	}
}

func TestSignedAssertion(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, _ := x509.MarshalPKCS8PrivateKey(key)
	dir := t.TempDir()
	properties := startIssuer(t, func(r *http.Request) string {
		var claims jwt.Claims
		assertion, err := jwt.ParseSigned(r.FormValue("assertion")+r.FormValue("client_assertion"), []jose.SignatureAlgorithm{jose.ES256})
		if err != nil || assertion.Claims(key.Public(), &claims) != nil || claims.Expiry == nil || claims.Validate(jwt.Expected{}) != nil {
			return "invalid"
		}
		return strings.Join([]string{r.FormValue("grant_type"), assertion.Headers[0].KeyID, claims.Issuer, claims.Subject}, "/")
	}) + "sasl.oauthbearer.assertion.claim.iss=village\n" +
		"sasl.oauthbearer.assertion.private.key.file=" + writeFile(t, dir+"/key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))) +
		"\nsasl.oauthbearer.assertion.template.file=" + writeFile(t, dir+"/template.json", `{"header": {"kid": "k1"}, "payload": {"sub": "olga"}}`)
	if got := firstMessage(t, properties); !strings.Contains(got, "Bearer client_credentials/k1/village/olga\x01") {
		t.Errorf("as client authentication: %q", got)
	}
	properties += "\nsasl.oauthbearer.jwt.retriever.class=org.apache.kafka.common.security.oauthbearer.JwtBearerJwtRetriever"
	if got := firstMessage(t, properties); !strings.Contains(got, ":jwt-bearer/k1/village/olga\x01") {
		t.Errorf("as the grant: %q", got)
	}
}

func TestTokensWithoutIssuer(t *testing.T) {
	file := writeFile(t, filepath.Join(t.TempDir(), "token"), "stored\n")
	if got := firstMessage(t, oauthProperties+"sasl.oauthbearer.token.endpoint.url=file://"+file); !strings.Contains(got, "Bearer stored\x01") {
		t.Errorf("from a file: %q", got)
	}
	for _, text := range []string{
		`sasl.jaas.config=M required unsecuredLoginStringClaim_sub="olga";`,
		"enable.sasl.oauthbearer.unsecure.jwt=true\nsasl.oauthbearer.config=principal=olga",
	} {
		claims, err := base64.RawURLEncoding.DecodeString(strings.Split(firstMessage(t, oauthProperties+text), ".")[1])
		if err != nil || !strings.Contains(string(claims), `"sub":"olga"`) {
			t.Errorf("%s: claims %s, %v", text, claims, err)
		}
	}
}
