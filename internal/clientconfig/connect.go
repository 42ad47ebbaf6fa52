package clientconfig

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"

	"github.com/barnabas-log/barnabas/internal/config"
)

// ConnectPasswordVariable has the password of a Connect worker's user, if nothing else names one.
const ConnectPasswordVariable = "BARNABAS_CONNECT_PASSWORD"

// Connect says how to reach a cluster's Kafka Connect workers. They never get the credentials that are meant for the brokers.
type Connect struct {
	// URL is that of the REST API. Commas separate several workers of one Connect cluster.
	URL string `yaml:"url,omitempty"`
	// User and one of the passwords are for basic authentication.
	User             string `yaml:"user,omitempty"`
	Password         string `yaml:"password,omitempty"`
	PasswordVariable string `yaml:"password-env,omitempty"`
	PasswordFile     string `yaml:"password-file,omitempty"`
	// CA, Cert and Key are as in [Settings]. Without Key, Cert also has the key.
	CA   string `yaml:"ca,omitempty"`
	Cert string `yaml:"cert,omitempty"`
	Key  string `yaml:"key,omitempty"`
	// StatusTopic is the workers' status.storage.topic. If it is empty, status topics are searched for.
	StatusTopic string `yaml:"status-topic,omitempty"`
}

// over returns base, overridden by the flags in c. The credentials of base go to no other URL.
func (c Connect) over(base Connect) Connect {
	if c.URL != "" && c.URL != base.URL {
		base = Connect{URL: c.URL}
	}
	if c.User != "" && c.User != base.User {
		base.User, base.Password, base.PasswordVariable, base.PasswordFile = c.User, "", "", ""
	}
	if c.Cert != "" {
		base.Cert, base.Key = c.Cert, ""
	}
	base.CA, base.Key, base.StatusTopic = cmp.Or(c.CA, base.CA), cmp.Or(c.Key, base.Key), cmp.Or(c.StatusTopic, base.StatusTopic)
	return base
}

// HasCredentials reports whether the settings allow more than anyone can do who reaches the workers.
func (c Connect) HasCredentials() bool { return c.User != "" || c.Cert != "" }

// URLs returns the workers' URLs with the user and the password, or none if no worker is named. If usesEnvironment is set,
// the password may come from [ConnectPasswordVariable].
func (c Connect) URLs(usesEnvironment bool) ([]*url.URL, error) {
	urls, err := config.ParseConnectURLs(c.URL)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the URL of the Connect workers: %w", err)
	case len(urls) == 0 && c != (Connect{StatusTopic: c.StatusTopic}):
		return nil, errors.New("the credentials and certificates for Connect need the URL of a worker")
	}
	source := Settings{User: c.User, Password: c.Password, PasswordVariable: c.PasswordVariable, PasswordFile: c.PasswordFile, IgnoreEnvironment: true}
	if err := source.checkPasswordSource(); err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	if c.User == "" {
		if c.Password != "" {
			return nil, errors.New("connect: password needs a user")
		}
		return urls, nil
	}

	password, err := source.password(func(user string) (string, error) {
		if password := os.Getenv(ConnectPasswordVariable); password != "" && usesEnvironment {
			return password, nil
		}
		return "", fmt.Errorf("no password for %q: add one to the clusters file, or with a single cluster set %s", user, ConnectPasswordVariable)
	})
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	for _, u := range urls {
		u.User = url.UserPassword(c.User, password)
	}
	return urls, nil
}

// Transport returns an HTTP transport with the certificates.
func (c Connect) Transport() (*http.Transport, error) {
	files := Settings{CA: c.CA, Cert: c.Cert, Key: cmp.Or(c.Key, c.Cert)}
	transport, err := files.httpTransport()
	if err != nil {
		return nil, fmt.Errorf("the certificates for Connect: %w", err)
	}
	return transport, nil
}

// httpTransport returns a transport that uses the certificate files of s.
func (s *Settings) httpTransport() (_ *http.Transport, err error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	c.RootCAs, err = s.roots()
	if err != nil {
		return nil, err
	}
	c.Certificates, err = s.certificates()
	if err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = c
	return transport, nil
}
