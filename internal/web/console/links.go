package console

import (
	"bytes"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// Handlers and templates name pages by their routes. The path prefix of a reverse proxy, and the cluster if there are several, are
// added on the way out.

// homeKey is the context key for the path that replaces "/console" in the URLs of one of several clusters.
type homeKey struct{}

// sharedRoutes begin the routes that belong to none of several clusters.
var sharedRoutes = []string{clustersPath, "/console/static", "/console/login", "/console/logout"}

// isBelow reports whether a URL without a host leads to a path, or to anything under it.
func isBelow(target, path string) bool {
	rest, ok := strings.CutPrefix(target, path)
	return ok && (rest == "" || strings.ContainsAny(rest[:1], "/?#"))
}

// inCluster returns the URL of a route in the cluster that the request is for.
func inCluster(q *http.Request, route string) string {
	home, _ := q.Context().Value(homeKey{}).(string)
	isShared := slices.ContainsFunc(sharedRoutes, func(shared string) bool { return isBelow(route, shared) })
	if home == "" || isShared || !isBelow(route, "/console") {
		return route
	}
	return home + strings.TrimPrefix(route, "/console")
}

// routeAttribute matches an attribute that holds a route, without its closing quote. Users' text cannot match, because its quotes are
// escaped.
var routeAttribute = regexp.MustCompile(` (?:href|src|action|formaction|hx-get|hx-post|data-samples|data-history)="/[^"]*`)

// withPrefixedLinks returns HTML whose links lead through the proxy, and stay in the cluster.
func withPrefixedLinks(q *http.Request, page *bytes.Buffer) []byte {
	prefix := gateway.Prefix(q)
	if prefix == "" && q.Context().Value(homeKey{}) == nil {
		return page.Bytes()
	}
	return routeAttribute.ReplaceAllFunc(page.Bytes(), func(attribute []byte) []byte {
		name, route, _ := strings.Cut(string(attribute), `"`)
		return []byte(name + `"` + prefix + inCluster(q, route))
	})
}

// redirect sends the browser to a route.
func redirect(w http.ResponseWriter, q *http.Request, to string) {
	if to = gateway.Prefix(q) + inCluster(q, to); isPartial(q) {
		w.Header().Set("HX-Redirect", to)
		return
	}
	http.Redirect(w, q, to, http.StatusSeeOther)
}
