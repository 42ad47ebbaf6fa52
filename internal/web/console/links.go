package console

import (
	"bytes"
	"net/http"
	"regexp"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// Handlers and templates name pages by their routes. The path prefix of a reverse proxy is added on the way out.

// linkStart matches the start of an attribute that holds a route. Users' text cannot match, because its quotes are escaped.
var linkStart = regexp.MustCompile(` (href|src|action|hx-get|hx-post|data-samples|data-history)="/`)

// withPrefixedLinks returns HTML whose links lead through the proxy.
func withPrefixedLinks(q *http.Request, page *bytes.Buffer) []byte {
	if prefix := gateway.Prefix(q); prefix != "" {
		return linkStart.ReplaceAll(page.Bytes(), []byte(` ${1}="`+prefix+"/"))
	}
	return page.Bytes()
}

// redirect sends the browser to a route.
func redirect(w http.ResponseWriter, q *http.Request, to string) {
	if to = gateway.Prefix(q) + to; isPartial(q) {
		w.Header().Set("HX-Redirect", to)
		return
	}
	http.Redirect(w, q, to, http.StatusSeeOther)
}
