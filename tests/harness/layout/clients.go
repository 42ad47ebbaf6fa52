package layout

import (
	"crypto/tls"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/barnabas-log/barnabas/sasl"
)

// Identity is the SASL user name of a client, and the common name of its certificate.
type Identity string

// The identities. Every listener that authenticates accepts both User and Node.
const (
	Unauthenticated Identity = "unauthenticated" // It trusts the CA, but has neither a certificate nor a password.
	User            Identity = "user"
	Node            Identity = "node" // It has the credentials of the nodes.
)

// Password returns the identity's SASL password.
func (who Identity) Password() string { return "password-of-" + string(who) }

// Principals returns the names that an ACL needs to cover the identity on all listeners that authenticate.
func (who Identity) Principals() []string {
	if who == Unauthenticated {
		return []string{"User:ANONYMOUS"}
	}
	return []string{"User:" + string(who), "User:CN=" + string(who)}
}

// Identities returns the identities that the listener can tell apart.
func (l *Listener) Identities() []Identity {
	if l.Security == Plaintext || l.Security == TLS {
		return []Identity{Unauthenticated}
	}
	return []Identity{Unauthenticated, User, Node}
}

// TLS returns the configuration of a client, or nil if the listener does not encrypt.
func (l *Listener) TLS(who Identity) *tls.Config {
	if !l.Security.Encrypts() {
		return nil
	}
	// Tests open thousands of connections, and the post-quantum key exchange costs more.
	c := &tls.Config{RootCAs: l.keys.roots, ServerName: "127.0.0.1", CurvePreferences: []tls.CurveID{tls.X25519}}
	if who != Unauthenticated {
		c.Certificates = []tls.Certificate{l.keys.certificates[who]}
	}
	return c
}

func (l *Listener) usesSASL(who Identity) bool {
	return who != Unauthenticated && l.Security.Mechanism() != ""
}

// SASL returns the mechanism of a client, or nil if it uses none.
func (l *Listener) SASL(who Identity) sasl.Mechanism {
	switch {
	case !l.usesSASL(who):
		return nil
	case l.Security == SCRAMTLS:
		return sasl.ScramSHA256(string(who), who.Password())
	}
	return sasl.Plain(string(who), who.Password())
}

// ClientOptions returns franz-go's options for this listener on any node. They name no seed broker.
func (l *Listener) ClientOptions(who Identity) (options []kgo.Opt) {
	if c := l.TLS(who); c != nil {
		options = append(options, kgo.Dialer((&tls.Dialer{Config: c}).DialContext))
	}
	switch {
	case !l.usesSASL(who):
		return options
	case l.Security == SCRAMTLS:
		return append(options, kgo.SASL(scram.Auth{User: string(who), Pass: who.Password()}.AsSha256Mechanism()))
	}
	return append(options, kgo.SASL(plain.Auth{User: string(who), Pass: who.Password()}.AsMechanism()))
}

// Flags returns the flags of a barnabas command for this listener on any node. They name no broker.
func (l *Listener) Flags(who Identity) []string {
	flags := []string{"-X", "security.protocol=" + l.Security.protocol()}
	if l.Security.Encrypts() {
		flags = append(flags, "--ca", l.keys.truststore())
	}
	if l.Security.NeedsCertificate() && who != Unauthenticated {
		flags = append(flags, "--cert", l.keys.keystore(who), "--key", l.keys.keystore(who))
	}
	if l.usesSASL(who) {
		flags = append(flags, "-X", "sasl.mechanism="+l.Security.Mechanism(), "-X", "sasl.username="+string(who), "-X", "sasl.password="+who.Password())
	}
	return flags
}
