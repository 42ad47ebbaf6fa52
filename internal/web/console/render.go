package console

import (
	"bytes"
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/wire"
)

// contentSecurityPolicy allows no inline script or style, and nothing from another origin.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

func setSecurityHeaders(w http.ResponseWriter) {
	w.Header().Set("Content-Security-Policy", contentSecurityPolicy)
	w.Header().Set("Referrer-Policy", "same-origin")
	w.Header().Set("Cache-Control", "no-store")
}

// view is what every template gets.
type view struct {
	Title string
	// Cluster is the cluster's name.
	Cluster string
	// Data is specific to the template.
	Data any
	// URL is the page's URL, and Query holds its query parameters.
	URL   *url.URL
	Query url.Values
	// Static is the path of the static files.
	Static string
	// Caller is nil before authentication.
	Caller                                  *gateway.Caller
	Writable, HasDafka, HasHistory, HasOIDC bool
	Done                                    string
	Warnings                                []string
	// IsIncomplete means that Warnings name something that the page lacks. It must then not claim that there is none.
	IsIncomplete bool
	console      *Console
	// request is nil on the login page and on error pages.
	request *request
	// permits is [Options.Permits]. The menu needs it also on error pages.
	permits func(acl.Client, acl.Action) bool
}

// sections maps the first path element after /console to the entry of the navigation.
var sections = map[string]string{
	"": "overview", "new-topic": "topics", "deleted-topics": "topics", "group": "groups", "connector": "connectors", "schema": "schemas", "new-schema": "schemas",
	"users": "security", "acls": "security", "quotas": "security", "rules": "security",
}

// Section returns the current entry of the navigation.
func (v view) Section() string {
	first, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(v.URL.Path, "/console"), "/"), "/")
	return cmp.Or(sections[first], first)
}

// With returns the page's URL with some parameters changed.
func (v view) With(pairs ...any) string { return withQuery(v.URL.RequestURI(), pairs...) }

func (c *Console) newView(q *http.Request, caller *gateway.Caller, title string, data any) view {
	page, query := *q.URL, q.URL.Query()
	done := doneMessages[query.Get("done")]
	query.Del("done")
	page.RawQuery = query.Encode()
	return view{
		Title: title, Cluster: c.clusterName(q, caller), Data: data, URL: &page, Query: query, Static: c.assets.staticPath(), Caller: caller,
		Writable: !c.opts.ReadOnly, HasDafka: c.opts.Dafka != nil, HasHistory: c.opts.History != nil, HasOIDC: c.opts.OIDC != nil, Done: done,
		permits: c.opts.Permits, console: c,
	}
}

// clusterName tells a visitor who has not logged in no more than the address that the browser already has.
func (c *Console) clusterName(q *http.Request, caller *gateway.Caller) string {
	if caller == nil || c.opts.ClusterName == nil {
		_, address, _ := strings.Cut(gateway.BaseURL(q), "://")
		return address
	}
	return c.opts.ClusterName()
}

// render sends one block of a template. It buffers the output, so that an error can still replace it.
func (c *Console) render(w http.ResponseWriter, q *http.Request, status int, name, block string, v view) error {
	var out bytes.Buffer
	if err := c.assets.template(name).ExecuteTemplate(&out, block, v); err != nil {
		return err
	}
	setSecurityHeaders(w)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(withPrefixedLinks(q, &out)) // The write fails only if the browser has disconnected.
	return nil
}

// blockFor returns the template block to render. That is the whole page, except that the response to a form posted
// by htmx goes into a dialog.
func blockFor(q *http.Request) string {
	if isPartial(q) && q.Method == http.MethodPost {
		return "content"
	}
	return "layout"
}

// show sends the page of templates/NAME.html.
func (r *request) show(name, title string, data any) error {
	return r.showBlock(name, blockFor(r.http), title, data)
}

// showForm sends a page that only has a form for making a change. It fails if the console is read-only.
func (r *request) showForm(name, title string, data any) error {
	if r.opts.ReadOnly {
		return errReadOnly
	}
	return r.show(name, title, data)
}

func (r *request) showBlock(name, block, title string, data any) error {
	return r.showWithStatus(http.StatusOK, name, block, title, data)
}

func (r *request) showWithStatus(status int, name, block, title string, data any) error {
	v := r.newView(r.http, r.caller, title, data)
	v.request = r
	v.IsIncomplete = r.isIncomplete() // What only the header lacks casts no doubt on the content below it.

	if r.notesNameNodes { // The gaps of the header would name them a second time.
		v.Warnings = r.warnings()
		r.completeTopicHeader(name, block, data)
	} else {
		r.completeTopicHeader(name, block, data)
		v.Warnings = r.warnings()
	}
	return r.render(r.w, r.http, status, name, block, v)
}

func (r *request) showNotFound() error {
	return gateway.Errorf(404, "there is no page %s", r.http.URL.Path)
}

func (c *Console) showError(w http.ResponseWriter, q *http.Request, err error) {
	c.showErrorTo(nil, w, q, err)
}

// showErrorTo sends an error as a page to browsers, and as JSON to other clients and to htmx's background requests.
func (c *Console) showErrorTo(caller *gateway.Caller, w http.ResponseWriter, q *http.Request, err error) {
	e := classify(err)
	isPage := wantsPage(q)
	switch {
	case e.Status() == http.StatusUnauthorized && caller == nil && (isPage || isPartial(q)):
		redirect(w, q, loginURL(q))
	case !isPage && blockFor(q) != "content":
		gateway.WriteError(w, e)
	default:
		title := cmp.Or(errorTitles[e.Status()], "That did not work")
		if err := c.render(w, q, e.Status(), "error", blockFor(q), c.newView(q, caller, title, e)); err != nil {
			gateway.WriteError(w, e)
		}
	}
}

var errorTitles = map[int]string{http.StatusForbidden: "Not allowed", http.StatusNotFound: "Not found"}

func classify(err error) *gateway.Error {
	e := *gateway.AsError(adminerr.First(err))
	switch code, _ := errors.AsType[wire.ErrorCode](err); code {
	case wire.GroupIDNotFound, wire.ResourceNotFound:
		e.Code = http.StatusNotFound
	case wire.NonEmptyGroup, wire.UnknownMemberID, wire.IllegalGeneration:
		e.Code = http.StatusConflict
	case wire.MessageTooLarge, wire.InvalidRecord, wire.UnacceptableCredential:
		e.Code = http.StatusBadRequest
	}
	return &e
}
