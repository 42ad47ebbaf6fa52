package httpapi_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
)

// logIn submits the login form. It returns the session cookie as a request header, and the redirect location.
func (n *testNode) logIn(user, password, next string) (cookie, location string) {
	n.t.Helper()
	r := n.submit("", "/login?next="+url.QueryEscape(next), "user", user, "password", password)
	c, err := http.ParseSetCookie(r.header.Get("Set-Cookie"))
	must(n.t, err)
	if !c.HttpOnly || c.SameSite != http.SameSiteLaxMode || c.Path != "/console" {
		n.t.Errorf("unsafe cookie %v", c)
	}
	return "Cookie: " + c.Name + "=" + c.Value, r.header.Get("HX-Redirect")
}

func TestConsoleSessions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	n := c.nodes[0]
	setPassword := func(password string) {
		must(t, c.kafka.Admin().SetPassword(t.Context(), "amalia", password, admin.ScramSHA256))
		eventually(t, "the password is valid", func() bool { return n.do("amalia:"+password, "GET /console/new-topic", "").status == 200 })
	}
	const loginPage, loggedIn = "<h1>Log in</h1>", `<span class="user">amalia</span>`
	setPassword("letter")
	n.page("", "/topics?q=a").expect(t, 200, `action="/console/login?next=%2Fconsole%2Ftopics%3Fq%3Da"`)
	if r := n.submit("", "/login", "user", "amalia", "password", "wrong").expect(t, 403, "does not accept"); r.header.Get("Set-Cookie") != "" {
		t.Error("a wrong password gets a cookie")
	}
	n.submit("", "/login", "user", strings.Repeat("x", 20_000)).expect(t, 400, "too large")
	for next, want := range map[string]string{
		"/console/topics?q=a": "/console/topics?q=a", "//example.com/": "/console", "https://example.com/console/acls": "/console/acls", `/console/../\example.com`: "/console",
	} {
		if _, got := n.logIn("amalia", "letter", next); got != want {
			t.Errorf("next=%s leads to %s, want %s", next, got, want)
		}
	}

	cookie, _ := n.logIn("amalia", "letter", "")
	n.page("", "/topics", cookie).expect(t, 200, loggedIn)
	n.page("", "/users", cookie).expect(t, 403, "Not allowed")
	n.page("", "/topics", cookie+"x").expect(t, 200, loginPage)
	n.do("", "GET /topics", "", cookie).expect(t, 401, "") // The other routes ignore the cookie.
	n.do("", "POST /console/logout", "", cookie, "Sec-Fetch-Site: same-site").expect(t, 403, "cross-origin")
	n.do("", "POST /console/logout", "", cookie).expect(t, 200, loginPage)
	n.page("", "/topics", cookie).expect(t, 200, loginPage)

	cookie, _ = n.logIn("amalia", "letter", "")
	setPassword("changed")
	if r := n.do("", "GET /console/topics", "", cookie, "HX-Request: true"); !strings.HasPrefix(r.header.Get("HX-Redirect"), "/console/login") {
		t.Errorf("the session outlives its password: %d %v", r.status, r.header)
	}
	setPassword("letter")
	n.page("", "/topics", cookie).expect(t, 200, loginPage)
}
