package consolecmd

import (
	"crypto/tls"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/clientconfig"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/sasl"
)

func TestCredentialsServeOnlyTheBrowserWithThePrintedURL(t *testing.T) {
	check := func(name string, connection connect.Flags, prefix, login string, wantOthers int) {
		t.Helper()
		server := httptest.NewUnstartedServer(nil)
		var external *url.URL
		if prefix != "" {
			external = &url.URL{Scheme: "http", Host: server.Listener.Addr().String(), Path: prefix}
		}
		clusters := []*connect.Flags{{}, &connection} // One cluster with credentials is enough.
		handler, printed := protect(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), clusters, server.Listener.Addr(), external, login)
		server.Config.Handler = gateway.StripPrefix(external, handler)
		server.Start()
		defer server.Close()

		jar, _ := cookiejar.New(nil) // It fails for no options.
		owner, other := &http.Client{Jar: jar}, new(http.Client)
		expect := func(browser *http.Client, method, address string, want int) {
			t.Helper()
			q, err := http.NewRequestWithContext(t.Context(), method, address, nil)
			if err != nil {
				t.Fatal(err)
			}
			r, err := browser.Do(q)
			if err != nil {
				t.Fatal(err)
			}
			r.Body.Close()
			if r.StatusCode != want || want == http.StatusOK && strings.Contains(r.Request.URL.RawQuery, tokenParameter) {
				t.Errorf("%s: %s %s: %s at %s, want %d", name, method, address, r.Status, r.Request.URL, want)
			}
		}
		expect(owner, "GET", printed, http.StatusOK)
		for _, route := range []string{"GET /", "GET /console", "GET /console/topics/orders/export", "POST /console/topics/orders/delete"} {
			method, path, _ := strings.Cut(route, " ")
			expect(owner, method, server.URL+prefix+path, http.StatusOK)
			expect(other, method, server.URL+prefix+path, wantOthers)
		}
		if wantOthers != http.StatusOK {
			expect(other, "GET", printed+"A", wantOthers)
			expect(other, "GET", server.URL+"/console?token=", wantOthers)
		}
	}
	password := connect.Flags{Conn: conn.Options{SASL: sasl.Plain("admin", "secret")}}
	check("a password", password, "", "", http.StatusForbidden)
	check("a local proxy", password, "/kafka", "", http.StatusForbidden)
	check("a certificate", connect.Flags{Conn: conn.Options{TLS: &tls.Config{Certificates: make([]tls.Certificate, 1)}}}, "", "", http.StatusForbidden)
	check("the registry's password", connect.Flags{Registry: "http://admin:secret@localhost:8081"}, "", "", http.StatusForbidden)
	registryCertificate := &clientconfig.Settings{RegistryTLS: &clientconfig.Settings{Cert: "client.pem"}}
	check("the registry's certificate", connect.Flags{Resolved: registryCertificate}, "", "", http.StatusForbidden)
	worker := &clientconfig.Settings{Connect: clientconfig.Connect{URL: "http://localhost:8083", User: "ops"}}
	check("a Connect worker's password", connect.Flags{Resolved: worker}, "", "", http.StatusForbidden)
	check("no credentials", connect.Flags{Conn: conn.Options{TLS: new(tls.Config)}}, "", "", http.StatusOK)
	check("a login, which the backend checks", password, "", "ops:secret", http.StatusOK)
}
