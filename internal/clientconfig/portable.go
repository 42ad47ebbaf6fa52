package clientconfig

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
)

// Portable holds TLS and SASL settings for use on another machine. It has the contents of files instead of their names,
// so that its sender cannot make the receiver read the receiver's own files or environment. Mirrors store it as JSON.
type Portable struct {
	ClientID string        `json:"clientId,omitempty"`
	TLS      *portableTLS  `json:"tls,omitempty"`
	SASL     *portableSASL `json:"sasl,omitempty"`
}

type portableTLS struct {
	Trust        truststore `json:"trust,omitzero"`
	Key          string     `json:"key,omitempty"` // The private key and its certificates, in PEM.
	CRL          []byte     `json:"crl,omitempty"`
	AnyHost      bool       `json:"anyHost,omitempty"`
	Unverified   bool       `json:"unverified,omitempty"`
	Protocols    []string   `json:"protocols,omitempty"`
	CipherSuites []string   `json:"cipherSuites,omitempty"`
}

type truststore struct {
	Content  []byte `json:"content,omitempty"`
	Password string `json:"password,omitempty"`
}

type portableSASL struct {
	Mechanism       string            `json:"mechanism"`
	User            string            `json:"user,omitempty"`
	Password        string            `json:"password,omitempty"`
	Delegated       bool              `json:"delegated,omitempty"`
	Token           string            `json:"token,omitempty"`
	Extensions      map[string]string `json:"extensions,omitempty"`
	UnsecuredClaims map[string]any    `json:"unsecuredClaims,omitempty"`
	TokenURL        string            `json:"tokenUrl,omitempty"`
	Client          string            `json:"client,omitempty"`
	Secret          string            `json:"secret,omitempty"`
	Scope           string            `json:"scope,omitempty"`
	Trust           truststore        `json:"trust,omitzero"`
	URLEncode       bool              `json:"urlEncode,omitempty"`
	JWTBearer       bool              `json:"jwtBearer,omitempty"`
	Assertion       Assertion         `json:"assertion,omitzero"`
	MSK             *MSK              `json:"msk,omitempty"`
}

var errTokenFile = errors.New("brokers cannot renew a token or an assertion from a file: use client credentials or a private key")

// Portable reads the files that s names. Apart from AWS keys, it takes no credentials from the environment, where they
// are meant for another cluster.
func (s *Settings) Portable() (_ *Portable, err error) {
	p := &Portable{ClientID: s.ClientID}
	if s.UsesTLS() {
		if p.TLS, err = s.portableTLS(); err != nil {
			return nil, err
		}
	}
	if s.usesSASL() {
		if p.SASL, err = s.portableSASL(); err != nil {
			return nil, err
		}
	}
	return p, p.Apply(new(conn.Options))
}

// fileOr returns the content of a file or directory, or inline if the name is "".
func fileOr(name string, inline []byte) ([]byte, error) {
	if name == "" {
		return inline, nil
	}
	return readFileOrDirectory(name)
}

func (s *Settings) portableTLS() (*portableTLS, error) {
	trusted, trustErr := fileOr(s.CA, []byte(s.CAText))
	revoked, crlErr := fileOr(s.CRL, nil)
	certificates, err := s.certificates()
	t := &portableTLS{
		Trust: truststore{trusted, s.CAPassword}, CRL: revoked,
		AnyHost: s.AnyHost, Unverified: s.Unverified, Protocols: s.Protocols, CipherSuites: s.CipherSuites,
	}
	if err := cmp.Or(trustErr, crlErr, err); err != nil || len(certificates) == 0 {
		return t, err
	}
	if len(certificates) > 1 {
		return nil, fmt.Errorf("%s has %d private keys: want one", s.Cert, len(certificates))
	}
	key, err := x509.MarshalPKCS8PrivateKey(certificates[0].PrivateKey)
	t.Key = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	for _, der := range certificates[0].Certificate {
		t.Key += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	return t, err
}

func (s *Settings) portableSASL() (*portableSASL, error) {
	o, g, a := &s.OAuth, &s.OAuth.Grant, s.OAuth.Assertion
	trusted, trustErr := fileOr(g.Trust.Truststore, []byte(g.Trust.Trusted))
	key, keyErr := fileOr(a.KeyFile, nil)
	template, templateErr := fileOr(a.TemplateFile, nil)
	a.Key, a.KeyFile, a.Template, a.TemplateFile = key, "", template, ""
	msk, mskErr := s.resolveMSK()
	return &portableSASL{
		Mechanism: s.SASL, User: s.User, Password: s.Password, Delegated: s.Delegated, Token: s.Token, MSK: msk,
		Extensions: g.Extensions, UnsecuredClaims: o.UnsecuredClaims, TokenURL: g.URL, Client: g.Client, Secret: g.Secret, Scope: g.Scope,
		Trust: truststore{trusted, g.Trust.TruststorePassword}, URLEncode: o.URLEncode, JWTBearer: o.JWTBearer, Assertion: a,
	}, cmp.Or(trustErr, keyErr, templateErr, mskErr)
}

// Apply sets the TLS and SASL options of o.
func (p *Portable) Apply(o *conn.Options) error {
	s := &Settings{ClientID: p.ClientID, IgnoreEnvironment: true}
	if t := p.TLS; t != nil {
		s.TLS, s.CAText, s.CAPassword, s.KeyText, s.CRLContent = true, string(t.Trust.Content), t.Trust.Password, t.Key, t.CRL
		s.AnyHost, s.Unverified, s.Protocols, s.CipherSuites = t.AnyHost, t.Unverified, t.Protocols, t.CipherSuites
	}
	if x := p.SASL; x != nil {
		if x.Assertion.File != "" || strings.HasPrefix(x.TokenURL, "file:") {
			return errTokenFile
		}
		s.SASL, s.User, s.Password, s.Delegated, s.Token, s.MSK = x.Mechanism, x.User, x.Password, x.Delegated, x.Token, x.MSK
		s.OAuth = OAuth{URLEncode: x.URLEncode, JWTBearer: x.JWTBearer, Assertion: x.Assertion, UnsecuredClaims: x.UnsecuredClaims}
		s.OAuth.Grant = config.Grant{
			URL: x.TokenURL, Client: x.Client, Secret: x.Secret, Scope: x.Scope, Extensions: x.Extensions,
			Trust: config.TLS{Trusted: string(x.Trust.Content), TruststorePassword: x.Trust.Password},
		}
	}
	return s.Apply(o, func(user string) (string, error) {
		return "", fmt.Errorf("the properties have no password for the user %q", user)
	})
}
