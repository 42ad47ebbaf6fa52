// Package clientconfig reads the connection settings of the command line from Kafka's client properties, kcat's
// configuration and the clusters file.
package clientconfig

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/term"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/sasl"
)

// Settings holds a cluster's TLS and SASL settings. The YAML names are those of an entry in the clusters file.
type Settings struct {
	Brokers []string `yaml:"brokers"`
	TLS     bool     `yaml:"tls"`
	// CA, Cert and Key are PEM, PKCS12 or JKS files. Each implies TLS.
	CA   string `yaml:"ca"`
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
	// The passwords of those files come from properties.
	CAPassword, StorePassword, KeyPassword string `yaml:"-"`
	// CAText and KeyText are inline PEM from properties, used in place of those files. KeyText holds the key and
	// its certificates.
	CAText, KeyText string `yaml:"-"`
	// AnyHost disables hostname verification.
	AnyHost  bool   `yaml:"any-host"`
	SASL     string `yaml:"sasl"`
	User     string `yaml:"user"`
	Password string `yaml:"password"`
	Token    string `yaml:"token"`
	// Delegated makes SCRAM use User and Password as the id and secret of a delegation token.
	Delegated bool `yaml:"-"`
	// Registry is the address of the cluster's schema registry, with its own user and password.
	Registry string `yaml:"registry"`
}

// ErrNoPassword is returned when a required password is missing.
var ErrNoPassword = errors.New("no password: set BARNABAS_PASSWORD, or add it to the clusters file")

// Apply applies the settings to o. ask prompts for the password, and is nil if prompting is impossible.
func (l *Settings) Apply(o *conn.Options, ask func(user string) (string, error)) error {
	if l.TLS || l.CA != "" || l.Cert != "" || l.Key != "" {
		var err error
		if o.TLS, err = l.tlsConfig(); err != nil {
			return err
		}
	}
	if l.User == "" && l.Token == "" && l.SASL == "" {
		return nil
	}
	mechanism := strings.ToUpper(l.SASL)
	if mechanism == "" && l.Token != "" {
		mechanism = "OAUTHBEARER"
	}
	if mechanism == "GSSAPI" { // Check before prompting, because Kerberos uses no password.
		return usage.Errorf("Kerberos (GSSAPI, Kafka's default) is not supported yet: want PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")
	}
	password := l.Password
	if password == "" {
		password = os.Getenv("BARNABAS_PASSWORD")
	}
	if mechanism != "OAUTHBEARER" && password == "" {
		if ask == nil {
			return ErrNoPassword
		}
		var err error
		if password, err = ask(l.User); err != nil {
			return err
		}
	}
	var secret []byte
	if l.Delegated {
		var err error
		if secret, err = base64.StdEncoding.DecodeString(password); err != nil {
			return errors.New("tokenauth: the password of a delegation token is its HMAC in base64, as kafka-delegation-tokens shows it")
		}
	}
	switch mechanism {
	case "PLAIN":
		o.SASL = sasl.Plain(l.User, password)
	case "SCRAM-SHA-256":
		o.SASL = sasl.ScramSHA256(l.User, password)
		if l.Delegated {
			o.SASL = sasl.TokenSHA256(l.User, secret)
		}
	case "SCRAM-SHA-512", "":
		o.SASL = sasl.ScramSHA512(l.User, password)
		if l.Delegated {
			o.SASL = sasl.TokenSHA512(l.User, secret)
		}
	case "OAUTHBEARER":
		token := cmp.Or(l.Token, os.Getenv("BARNABAS_TOKEN"))
		if token == "" {
			return usage.Errorf("OAUTHBEARER requires a token: set BARNABAS_TOKEN")
		}
		o.SASL = sasl.OAuthBearer(func(context.Context) (string, error) { return token, nil }, nil)
	default:
		return usage.Errorf("--sasl %q: want PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER", l.SASL)
	}
	return nil
}

func (l *Settings) tlsConfig() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if l.CA != "" {
		text, err := os.ReadFile(l.CA)
		if err != nil {
			return nil, err
		}
		if c.RootCAs, err = keystore.ReadRoots(text, l.CAPassword); err != nil {
			return nil, fmt.Errorf("%s: %w", l.CA, err)
		}
	} else if l.CAText != "" {
		var err error
		if c.RootCAs, err = keystore.ReadRoots([]byte(l.CAText), ""); err != nil {
			return nil, fmt.Errorf("the trusted certificates in the properties: %w", err)
		}
	}
	if (l.Cert == "") != (l.Key == "") {
		return nil, usage.Errorf("a client certificate needs its private key: want both --cert and --key")
	}
	if l.Cert != "" {
		var err error
		if c.Certificates, err = l.certificates(); err != nil {
			return nil, fmt.Errorf("%s: %w", l.Cert, err)
		}
	} else if l.KeyText != "" {
		var err error
		if c.Certificates, err = keystore.ReadKeys([]byte(l.KeyText), "", l.KeyPassword); err != nil {
			return nil, fmt.Errorf("the key in the properties: %w", err)
		}
	}
	if l.AnyHost { // The chain is checked all the same.
		c.InsecureSkipVerify = true
		c.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s, c.RootCAs) }
	}
	return c, nil
}

// certificates reads the client's certificate and key: two files in PEM, or one in any form.
func (l *Settings) certificates() ([]tls.Certificate, error) {
	text, err := os.ReadFile(l.Cert)
	if err != nil {
		return nil, err
	}
	key, err := os.ReadFile(l.Key)
	if err != nil {
		return nil, err
	}
	if pair, err := tls.X509KeyPair(text, key); err == nil {
		return []tls.Certificate{pair}, nil
	}
	if l.Key != l.Cert {
		text = append(text, key...)
	}
	return keystore.ReadKeys(text, l.StorePassword, l.KeyPassword)
}

// verifyChain performs the standard TLS verification except for the hostname.
func verifyChain(s tls.ConnectionState, roots *x509.CertPool) error {
	others := x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		others.AddCert(c)
	}
	_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: others})
	return err
}

// AskPassword asks on the terminal, without showing what is typed.
func AskPassword(user string) (string, error) {
	in := int(os.Stdin.Fd())
	if !term.IsTerminal(in) {
		return "", ErrNoPassword
	}
	fmt.Fprintf(os.Stderr, "Password of %s: ", user)
	password, err := term.ReadPassword(in)
	fmt.Fprintln(os.Stderr)
	return string(password), err
}

// relativeTo resolves relative file names against dir.
func (l *Settings) relativeTo(dir string) {
	for _, f := range []*string{&l.CA, &l.Cert, &l.Key} {
		if *f != "" && !filepath.IsAbs(*f) {
			*f = filepath.Join(dir, *f)
		}
	}
}
