package httpapi_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/config"
)

// issuerFault is what an issuer does wrong.
type issuerFault struct {
	isDown, wrongKey bool
	claims           map[string]any // A nil value removes the claim.
	userInfo         map[string]any
	callback         url.Values
}

// issuer is an OpenID Connect provider that logs in frieda@example.com without asking.
type issuer struct {
	key, otherKey *ecdsa.PrivateKey
	mu            sync.Mutex
	fault         issuerFault
	request       url.Values // The latest authorization request.
}

func (s *issuer) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	self, out := "http://"+q.Host, json.NewEncoder(w)
	w.Header().Set("Content-Type", "application/json")
	switch client, secret, _ := q.BasicAuth(); {
	case s.fault.isDown:
		w.WriteHeader(http.StatusServiceUnavailable)
	case q.URL.Path == "/.well-known/openid-configuration":
		_ = out.Encode(map[string]any{
			"issuer": self, "authorization_endpoint": self + "/authorize", "token_endpoint": self + "/token", "jwks_uri": self + "/keys",
			"userinfo_endpoint": self + "/userinfo", "id_token_signing_alg_values_supported": []string{"ES256"},
		})
	case q.URL.Path == "/userinfo" && q.Header.Get("Authorization") == "Bearer opaque":
		info := map[string]any{"sub": "17"}
		maps.Copy(info, s.fault.userInfo)
		_ = out.Encode(info)
	case q.URL.Path == "/keys":
		_ = out.Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: s.key.Public()}}})
	case q.URL.Path == "/authorize":
		s.request = q.URL.Query()
		callback := url.Values{"code": {"granted"}, "state": s.request["state"]}
		maps.Copy(callback, s.fault.callback)
		http.Redirect(w, q, s.request.Get("redirect_uri")+"?"+callback.Encode(), http.StatusFound)
	case client != "console" || secret != "sealed" || q.FormValue("code") != "granted",
		q.FormValue("redirect_uri") != s.request.Get("redirect_uri"),
		oauth2.S256ChallengeFromVerifier(q.FormValue("code_verifier")) != s.request.Get("code_challenge"):
		w.WriteHeader(http.StatusBadRequest)
		_ = out.Encode(map[string]string{"error": "invalid_grant", "error_description": secret})
	default:
		_ = out.Encode(map[string]string{"access_token": "opaque", "token_type": "Bearer", "id_token": s.idTokenLocked(self)})
	}
}

func (s *issuer) idTokenLocked(self string) string {
	key := s.key
	if s.fault.wrongKey {
		key = s.otherKey
	}
	claims := map[string]any{
		"iss": self, "aud": "console", "sub": "17", "exp": time.Now().Add(time.Hour).Unix(), "nonce": s.request.Get("nonce"),
		"email": "frieda@example.com", "email_verified": true,
	}
	maps.Copy(claims, s.fault.claims)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil) // An error fails the valid login.
	token, _ := jwt.Signed(signer).Claims(claims).Serialize()
	return token
}

func newIssuer(t *testing.T) *issuer {
	newKey := func() *ecdsa.PrivateKey {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		must(t, err)
		return key
	}
	return &issuer{key: newKey(), otherKey: newKey()}
}

func TestConsoleOIDCLogin(t *testing.T) {
	//test:race
	t.Parallel()
	provider := newIssuer(t)
	server := httptest.NewServer(provider)
	defer server.Close()
	c := startCluster(t, 3, slices.Concat(secured, []string{
		"http.console.oidc.issuer.url=" + server.URL, "http.console.oidc.client.id=console",
		"http.console.oidc.client.secret=sealed", "http.console.oidc.user.claim=email",
		"http.console.oidc.group.users=clerks=clerk,staff=viewer", "http.console.oidc.scopes=email,groups", "http.console.oidc.groups.claim=roles",
	})...)
	n := c.nodes[1]
	c.createConsoleTopic("letters", 3, 1)
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "letters", Principal: "User:frieda@example.com", Operation: admin.ACLOperationRead})
	jar, err := cookiejar.New(nil)
	must(t, err)
	visit := func(path string) response {
		r, err := (&http.Client{Jar: jar}).Get(n.URL() + path)
		must(t, err)
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		must(t, err)
		return response{r.StatusCode, r.Header, string(body)}
	}
	link := n.page("", "/topics/letters").find(`href="([^"]*)">Log in with single`)[0]
	logIn := func(fault issuerFault) response {
		provider.mu.Lock()
		provider.fault = fault
		provider.mu.Unlock()
		return visit(link)
	}

	logIn(issuerFault{isDown: true}).expect(t, 502, "not available")
	visit("/console/login/callback?code=granted").expect(t, 403, "another browser")
	logIn(issuerFault{callback: url.Values{"state": {"other"}}}).expect(t, 403, "another browser")
	logIn(issuerFault{callback: url.Values{"error": {"access_denied"}}}).expect(t, 403, "access_denied")
	logIn(issuerFault{callback: url.Values{"code": {"other"}}}).expect(t, 403, "not accepted")
	logIn(issuerFault{wrongKey: true}).expect(t, 403, "not accepted")
	for claim, value := range map[string]any{"iss": "other", "aud": "other", "exp": 1, "nonce": "other", "email": "", "email_verified": false} {
		logIn(issuerFault{claims: map[string]any{claim: value}}).expect(t, 403, "not accepted")
	}
	type claims = map[string]any
	const address = "frieda@example.com"
	thin := claims{"email": nil, "email_verified": nil}
	for _, unverified := range []issuerFault{
		{claims: thin, userInfo: claims{"email": address}},
		{claims: thin, userInfo: claims{"email": address, "email_verified": true, "sub": "18"}},
		{claims: claims{"email": nil}, userInfo: claims{"email": address}},
		{claims: claims{"email_verified": nil}, userInfo: claims{"email": "other@example.com", "email_verified": true}},
		{claims: claims{"email_verified": nil, "xms_edov": false}},
		{claims: claims{"email_verified": false, "xms_edov": true}},
	} {
		logIn(unverified).expect(t, 403, "not accepted")
	}
	visit("/console/topics").expect(t, 401, "")
	if log := n.Log(); !strings.Contains(log, "discovery of") || strings.Contains(log, "sealed") {
		t.Error("the log lacks the cause, or has the client secret")
	}

	logIn(issuerFault{}).expect(t, 200, `"user">frieda@example.com<`).expect(t, 200, "<h1>letters</h1>")
	visit("/console/users").expect(t, 403, "")
	for _, c := range []struct {
		issuerFault
		user string
	}{
		{issuerFault{claims: claims{"roles": []string{"staff", "clerks"}}}, "clerk"},
		{issuerFault{claims: thin, userInfo: claims{"email": address, "email_verified": true}}, address}, // Okta and Authelia.
		{issuerFault{userInfo: claims{"roles": []string{"staff"}}}, "viewer"},
		{issuerFault{claims: claims{"email_verified": nil, "xms_edov": true, "roles": []string{"guests"}}}, address}, // Entra ID.
	} {
		logIn(c.issuerFault)
		visit("/console/topics").expect(t, 200, `"user">`+c.user+"<")
	}
	if scope := provider.request.Get("scope"); scope != "openid email groups" || !strings.Contains(n.Log(), "name="+address+" user=clerk") {
		t.Errorf("the scope is %q, or the log does not name the person", scope)
	}
}

func TestOIDCWithoutAuthorizer(t *testing.T) {
	t.Parallel()
	provider := newIssuer(t)
	server := httptest.NewServer(provider)
	defer server.Close()
	settings := slices.Concat(secured, []string{
		"authorizer.class.name=", "http.console.oidc.issuer.url=" + server.URL, "http.console.oidc.client.id=console", "http.console.oidc.client.secret=sealed",
	})
	if _, _, err := config.Load(config.Sources{Options: settings}); err == nil || !strings.Contains(err.Error(), "http.console.oidc.allowed.users") {
		t.Errorf("without a word on who may log in: %v", err)
	}
	cfg, _, err := config.Load(config.Sources{Options: append(slices.Clone(settings), "http.console.oidc.allowed.users=*")})
	if must(t, err); !cfg.HTTPAPI.OIDC.Admits("anyone", nil) {
		t.Error("* does not admit everyone")
	}

	n := startCluster(t, 1, append(settings, "http.console.oidc.allowed.users=frieda", "http.console.oidc.allowed.groups=CN=ops%2CDC=castle")...).nodes[0]
	type claims = map[string]any
	check := func(person issuerFault, want int) {
		t.Helper()
		provider.mu.Lock()
		provider.fault = person
		provider.mu.Unlock()
		jar, err := cookiejar.New(nil)
		must(t, err)
		var status int
		for _, path := range []string{"/console/login/oidc", "/console/topics"} {
			r, err := (&http.Client{Jar: jar}).Get(n.URL() + path)
			must(t, err)
			r.Body.Close()
			status = r.StatusCode
		}
		if status != want {
			t.Errorf("%+v: the topics have the status %d, want %d", person, status, want)
		}
	}
	check(issuerFault{claims: claims{"sub": "frieda", "groups": []string{}}}, http.StatusOK)
	check(issuerFault{claims: claims{"groups": []string{"guests", "CN=ops,DC=castle"}}}, http.StatusOK)
	check(issuerFault{userInfo: claims{"groups": []string{"CN=ops,DC=castle"}}}, http.StatusOK)
	check(issuerFault{claims: claims{"groups": []string{"guests", "frieda"}}}, http.StatusUnauthorized)
	check(issuerFault{}, http.StatusUnauthorized)
}

func TestOIDCSettingsAreChecked(t *testing.T) {
	t.Parallel()
	const issuerURL, client = "http.console.oidc.issuer.url=", "http.console.oidc.client.id=console"
	for want, settings := range map[string][]string{
		"want an https URL":    {issuerURL + "http://issuer.invalid", client},
		"oidc.issuer.url":      {client},
		"oidc.client.id":       {issuerURL + "https://issuer.invalid"},
		"a listener with SASL": {issuerURL + "https://issuer.invalid", client},
	} {
		if _, _, err := config.Load(config.Sources{Options: settings}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", settings, err, want)
		}
	}
}
