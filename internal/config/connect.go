package config

import (
	"errors"
	"net/url"
	"strings"
)

// Connect holds the settings http.console.connect.*. The console manages no connectors if URL is empty.
type Connect struct {
	URL, User, Password  string
	Truststore, Keystore string
}

const connectPrefix = "http.console.connect."

// ParseConnectURLs parses the comma-separated URLs of Kafka Connect workers. Its errors do not quote them, because they may have a password.
func ParseConnectURLs(text string) (urls []*url.URL, _ error) {
	for _, address := range splitList(text) {
		u, err := url.Parse(address)
		isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
		switch {
		case strings.Contains(address, "@"):
			return nil, errors.New("give the user and the password separately, and not in the URL")
		case !isHTTP || u.Host == "" || strings.ContainsAny(address, "?#"):
			return nil, errors.New("want http://HOST:PORT or https://HOST:PORT, with an optional path")
		}
		urls = append(urls, u)
	}
	return urls, nil
}

func (b *Broker) fillConnect() error {
	text := func(name string) string {
		v, _ := b.value(connectPrefix + name)
		return v.text
	}
	c := Connect{URL: text("url"), Truststore: text("truststore.location"), Keystore: text("keystore.location")}
	c.User, c.Password, _ = strings.Cut(text("login"), ":")
	if _, err := ParseConnectURLs(c.URL); err != nil {
		return &InvalidError{connectPrefix + "url: " + err.Error()}
	}
	if c.URL == "" && c != (Connect{}) {
		return &InvalidError{"the settings " + connectPrefix + "* require " + connectPrefix + "url"}
	}
	b.HTTPAPI.Connect = c
	return nil
}
