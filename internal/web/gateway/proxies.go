package gateway

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"
)

// externalURLKey is the context key for [Options.ExternalURL].
type externalURLKey struct{}

func withExternalURL(r *http.Request, external *url.URL) *http.Request {
	if external == nil {
		return r
	}
	return r.WithContext(context.WithValue(r.Context(), externalURLKey{}, external))
}

// externalURL returns the [Options.ExternalURL] of the gateway that serves a request, or nil.
func externalURL(r *http.Request) *url.URL {
	external, _ := r.Context().Value(externalURLKey{}).(*url.URL)
	return external
}

// StripPrefix removes the path of an external URL from the requests that have it. A proxy may thus keep or remove that
// prefix, and links with the prefix also work without the proxy. external may be nil.
func StripPrefix(external *url.URL, next http.Handler) http.Handler {
	if external == nil || external.Path == "" {
		return next
	}
	stripped := http.StripPrefix(external.Path, next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.EscapedPath(); {
		case path == external.Path:
			http.Redirect(w, r, path+"/", http.StatusTemporaryRedirect)
		case strings.HasPrefix(path, external.Path+"/"):
			stripped.ServeHTTP(w, r)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// Prefix returns what precedes a route's path in links, redirects and cookies. It is "" or starts with a slash.
func Prefix(r *http.Request) string {
	if external := externalURL(r); external != nil {
		return external.Path
	}
	return ""
}

// BaseURL returns the URL under which the client reached the cluster, which may be that of a load balancer.
func BaseURL(r *http.Request) string {
	if external := externalURL(r); external != nil {
		return external.String()
	}
	host := cmp.Or(forwarded(r, "host"), r.Host)
	if IsHTTPS(r) {
		return "https://" + host
	}
	return "http://" + host
}

// IsHTTPS reports whether the client uses TLS, to this node or to a proxy before it.
func IsHTTPS(r *http.Request) bool {
	if r.TLS != nil || strings.EqualFold(forwarded(r, "proto"), "https") || strings.EqualFold(firstElement(r, "X-Forwarded-Proto"), "https") {
		return true
	}
	// A proxy need not send those headers. A browser that posts a form past the proxy names a plain origin.
	external := externalURL(r)
	return external != nil && external.Scheme == "https" && !strings.HasPrefix(r.Header.Get("Origin"), "http://")
}

// isOwnHost reports whether a page's host is the one under which its browser reaches this node.
func isOwnHost(r *http.Request, host string) bool {
	external := externalURL(r)
	return strings.EqualFold(host, r.Host) || external != nil && strings.EqualFold(host, external.Host)
}

// forwardedPage returns the host of the page that has sent a request, if only the Forwarded header shows that the request
// went to the same host. Browsers send no Sec-Fetch-Site over plain HTTP, and a page cannot send Forwarded to another origin.
func forwardedPage(r *http.Request) (host string, ok bool) {
	if host = forwarded(r, "host"); host == "" || r.Header.Get("Sec-Fetch-Site") != "" || isOwnHost(r, host) {
		return "", false
	}
	page, err := url.Parse(r.Header.Get("Origin"))
	return host, err == nil && strings.EqualFold(page.Host, host)
}

// forwarded returns a parameter of the Forwarded header (RFC 7239), or "".
func forwarded(r *http.Request, parameter string) string {
	for pair := range strings.SplitSeq(firstElement(r, "Forwarded"), ";") {
		if name, value, _ := strings.Cut(strings.TrimSpace(pair), "="); strings.EqualFold(name, parameter) {
			return strings.Trim(value, `"`)
		}
	}
	return ""
}

// firstElement returns the part of a header that describes the client's own connection. Each further proxy appends to it.
func firstElement(r *http.Request, header string) string {
	element, _, _ := strings.Cut(r.Header.Get(header), ",")
	return strings.TrimSpace(element)
}
