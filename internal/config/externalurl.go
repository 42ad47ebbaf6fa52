package config

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// routeRoots are the first path elements of a node's HTTP routes.
var routeRoots = strings.Fields(`associations brokers cluster compatibility config console consumers contexts debug live metrics mode
	openapi.json ready schemas share-groups subjects topics v1 v3`)

// pathPrefix matches paths that need no escaping in URLs, HTML and cookies, and that have no "." or ".." element.
var pathPrefix = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*$`)

// ParseExternalURL parses the URL of a reverse proxy, as in http.external.url. It returns nil for "". The result's path
// does not end with a slash.
func ParseExternalURL(text string) (*url.URL, error) {
	if text == "" {
		return nil, nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || strings.ContainsAny(text, "?#") {
		return nil, errors.New("want a URL such as https://ops.example.com/kafka")
	}
	prefix := strings.TrimSuffix(u.EscapedPath(), "/")
	if !pathPrefix.MatchString(prefix) {
		return nil, errors.New("the path may contain only letters, digits and - . _ ~")
	}
	// Some proxies remove the prefix and others keep it, so it must differ from every route.
	if first, _, _ := strings.Cut(strings.TrimPrefix(prefix, "/"), "/"); slices.Contains(routeRoots, first) {
		return nil, fmt.Errorf("/%s is one of the node's own routes: leave it out, or choose another prefix", first)
	}
	// Browsers leave out the default port when they name an origin.
	host := strings.TrimSuffix(strings.ToLower(u.Host), map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
	return &url.URL{Scheme: u.Scheme, Host: host, Path: prefix}, nil
}

func (b *Broker) fillExternalURL() (err error) {
	v, _ := b.value("http.external.url")
	if b.HTTPAPI.ExternalURL, err = ParseExternalURL(v.text); err != nil {
		return invalid("http.external.url", v.text, err.Error())
	}
	return nil
}
