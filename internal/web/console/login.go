package console

import (
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

const (
	// maxLoginBytes fits a large bearer token. The sender is not authenticated, so the memory budget does not apply.
	maxLoginBytes = 16 << 10
	loginTimeout  = 10 * time.Second
)

type loginPage struct{ User, Error string }

func (c *Console) showLogin(w http.ResponseWriter, q *http.Request) {
	if err := c.gateway.CheckEncryption(q); err != nil {
		c.showError(w, q, err)
		return
	}
	c.renderLogin(w, q, http.StatusOK, loginPage{})
}

func (c *Console) renderLogin(w http.ResponseWriter, q *http.Request, status int, page loginPage) {
	if err := c.render(w, q, status, "login", "layout", c.newView(q, nil, "Log in", page)); err != nil {
		gateway.WriteError(w, err)
	}
}

func (c *Console) login(w http.ResponseWriter, q *http.Request) {
	connection := http.NewResponseController(w)
	_ = connection.SetReadDeadline(time.Now().Add(loginTimeout))
	q.Body = http.MaxBytesReader(w, q.Body, maxLoginBytes)
	if err := q.ParseForm(); err != nil {
		c.showError(w, q, badInput("invalid login form: %v", err))
		return
	}
	_ = connection.SetReadDeadline(time.Time{})
	credentials := gateway.Credentials{User: q.PostForm.Get("user"), Password: q.PostForm.Get("password"), Token: strings.TrimSpace(q.PostForm.Get("token"))}
	switch err := c.gateway.StartSession(w, q, credentials); {
	case err == nil:
		redirect(w, q, pageOrHome(q.URL.Query().Get("next")))
	case gateway.AsError(err).Status() == http.StatusUnauthorized:
		c.renderLogin(w, q, http.StatusForbidden, loginPage{credentials.User, "The cluster does not accept these credentials."})
	default:
		c.showError(w, q, err)
	}
}

func (c *Console) logout(w http.ResponseWriter, q *http.Request) {
	c.gateway.EndSession(w, q)
	redirect(w, q, "/console/login")
}

// loginURL returns the URL of the login page. After login, that page redirects to the page that the user was on or
// had requested.
func loginURL(q *http.Request) string {
	next := inCluster(q, q.URL.RequestURI())
	if isPartial(q) || q.Method != http.MethodGet {
		next = ""
		if page, err := url.Parse(q.Referer()); err == nil {
			next = strings.TrimPrefix(page.RequestURI(), gateway.Prefix(q))
		}
	}
	return withQuery("/console/login", "next", pageOrHome(next))
}

// pageOrHome reduces a URL to a page of this console, so that a link to the login page cannot redirect elsewhere.
func pageOrHome(target string) string {
	u, err := url.Parse(target)
	if err != nil || !strings.HasPrefix(u.Path, "/console/") || path.Clean(u.Path) != u.Path || strings.Contains(u.Path, `\`) {
		return "/console"
	}
	return (&url.URL{Path: u.Path, RawQuery: u.RawQuery}).String()
}
