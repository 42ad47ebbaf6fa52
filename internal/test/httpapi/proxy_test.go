package httpapi_test

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/internal/web/console"
	"github.com/barnabas-log/barnabas/internal/web/nodeweb"
	"github.com/barnabas-log/barnabas/model"
)

// The proxy ends TLS, serves only /ops/kafka, replaces the Host header, and adds no header.
func TestBehindProxyWithPathPrefix(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	const prefix = "/ops/kafka"
	var node atomic.Pointer[url.URL]
	var removesPrefix atomic.Bool
	routes := http.NewServeMux()
	routes.Handle(prefix+"/", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		if r.SetURL(node.Load()); removesPrefix.Load() {
			r.Out.URL.Path = strings.TrimPrefix(r.Out.URL.Path, prefix)
		}
	}})
	proxy, provider := httptest.NewTLSServer(routes), httptest.NewServer(newIssuer(t))
	defer proxy.Close()
	defer provider.Close()
	external := proxy.URL + prefix
	c := startCluster(t, 1, slices.Concat(secured, []string{
		"http.external.url=" + external + "/", "http.console.oidc.issuer.url=" + provider.URL,
		"http.console.oidc.client.id=console", "http.console.oidc.client.secret=sealed",
	})...)
	n := c.nodes[0]
	node.Store(&url.URL{Scheme: "http", Host: n.HTTPAddr().String()})
	const lookalike = ` href="/console`
	c.createConsoleTopic("classified", 1, 1, cluster.Record{Value: []byte(lookalike)})
	must(t, c.kafka.Admin().Commit(t.Context(), "classified", map[model.Partition]model.Offset{{Topic: "classified"}: 1}))
	n.submit("admin", "/schemas", "subject", "classified", "schema", `"string"`).expectDone(t)

	for _, removes := range []bool{false, true} {
		removesPrefix.Store(removes)
		jar, err := cookiejar.New(nil)
		must(t, err)
		browser := &http.Client{Transport: proxy.Client().Transport, Jar: jar}
		visit := func(method, path, form string) response {
			q, err := http.NewRequest(method, proxy.URL+path, strings.NewReader(form))
			must(t, err)
			q.Header = http.Header{"Accept": {"text/html"}, "Origin": {proxy.URL}, "Content-Type": {"application/x-www-form-urlencoded"}}
			r, err := browser.Do(q)
			must(t, err)
			defer r.Body.Close()
			body, err := io.ReadAll(r.Body)
			must(t, err)
			return response{r.StatusCode, r.Header, string(body)}
		}
		visit("GET", prefix+"/", "").expect(t, 200, "Log in")
		visit("GET", prefix+"/ready", "").expect(t, 200, "")
		login := visit("GET", prefix+"/console/topics", "")
		visit("GET", login.find(`rel="stylesheet" href="([^"]*)"`)[0], "").expect(t, 200, "{")
		visit("GET", login.find(`href="([^"]*)">Log in with single`)[0], "").expect(t, 200, "Log out")
		visit("POST", prefix+"/console/logout", "").expect(t, 200, "Log in")
		visit("POST", login.find(`action="([^"]*)"`)[0], "user=admin&password=secret").expect(t, 200, "/topics/classified")
		if cookies := jar.Cookies(&url.URL{Scheme: "http", Host: proxy.Listener.Addr().String(), Path: "/console"}); len(cookies) > 0 {
			t.Errorf("the session cookie is sent outside the prefix: %v", cookies)
		}
		for _, pattern := range console.Patterns() {
			if request, _ := consoleRequest(pattern); strings.HasPrefix(request, "GET ") {
				for _, link := range visit("GET", prefix+strings.TrimPrefix(request, "GET "), "").find(`="(/[^"]*)"`) {
					if strings.HasPrefix(link, "/console") {
						t.Errorf("%s links to %s", pattern, link)
					}
				}
			}
		}
		if got := visit("GET", prefix+"/console/topics/classified/records/0/0", "").find(`(?s)<pre[^>]*>\n(.*?)</pre>`); !slices.Contains(got, lookalike) {
			t.Errorf("the record's value is shown as %q", got)
		}
		visit("POST", prefix+"/console/users", "user=amalia&password=letter").expect(t, 200, "Saved.")
		visit("POST", prefix+"/console/users/delete", "user=amalia&confirm=yes").expect(t, 200, "Deleted.")
	}

	n.do("admin", "POST /consumers/g", `{"name":"a"}`, "Content-Type: application/vnd.kafka.v2+json").expect(t, 200, `"`+external+`/consumers/g/instances/a"`)
	n.do("admin", "GET /v3/clusters", "").expect(t, 200, `"self":"`+external+`/v3/clusters"`)
	n.do("admin", "POST /console/logout", "", "Origin: https://elsewhere.example.com").expect(t, 403, "cross-origin")
	expired := n.do("", "GET /console/traffic", "", "HX-Request: true", "Referer: "+external+"/console/groups?q=a")
	if got, want := expired.header.Get("HX-Redirect"), prefix+"/console/login?next="+url.QueryEscape("/console/groups?q=a"); got != want {
		t.Errorf("an expired session leads to %s, want %s", got, want)
	}
	for origin, wantSecure := range map[string]bool{proxy.URL: true, n.URL(): false} {
		q, err := http.NewRequest("POST", n.URL()+prefix+"/console/login", strings.NewReader("user=admin&password=secret"))
		must(t, err)
		q.Header = http.Header{"Origin": {origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
		r, err := http.DefaultTransport.RoundTrip(q)
		must(t, err)
		if r.Body.Close(); len(r.Cookies()) != 1 || r.Cookies()[0].Secure != wantSecure {
			t.Errorf("a login from %s sets %v", origin, r.Cookies())
		}
	}
}

func TestInvalidExternalURL(t *testing.T) {
	t.Parallel()
	rejected := []string{"ops.example.com/kafka", "ftp://a", "https://u:p@a", "https://a/b?c", "https://a/b/../c", "https://a//b", `https://a/"b`, "https://a/metrics"}
	g, err := nodeweb.Of(startCluster(t, 1).nodes[0]).Gateway()
	must(t, err)
	for _, pattern := range append(g.Patterns(), console.Patterns()...) { // A route must not be taken for the prefix.
		rejected = append(rejected, "https://a/"+strings.Split(pattern, "/")[1])
	}
	slices.Sort(rejected)
	for _, text := range slices.Compact(rejected) {
		if _, _, err := config.Load(config.Sources{Options: []string{"http.external.url=" + text}}); err == nil || !strings.Contains(err.Error(), "http.external.url") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
