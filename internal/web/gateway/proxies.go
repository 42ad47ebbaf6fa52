package gateway

import (
	"net/http"
	"strings"
)

// IsHTTPS reports whether the client uses TLS, to this node or to a proxy before it. Each proxy appends to the headers, so
// their first element describes the client's own connection.
func IsHTTPS(r *http.Request) bool {
	first := func(header string) string {
		element, _, _ := strings.Cut(r.Header.Get(header), ",")
		return strings.ToLower(strings.TrimSpace(element))
	}
	for pair := range strings.SplitSeq(first("Forwarded"), ";") { // RFC 7239.
		if pair = strings.TrimSpace(pair); pair == "proto=https" || pair == `proto="https"` {
			return true
		}
	}
	return r.TLS != nil || first("X-Forwarded-Proto") == "https"
}

// BaseURL returns the URL under which the client reached the cluster, which may be that of a load balancer.
func BaseURL(r *http.Request) string {
	if IsHTTPS(r) {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}
