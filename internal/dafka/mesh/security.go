package mesh

import (
	"errors"
	"fmt"
	"net"

	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
)

// Security is the key pair of an encrypted mesh, which admits only nodes that authenticate with the mesh's key
// (CURVE, RFC 26). All nodes and towers of a mesh share the pair.
type Security struct{ Public, Secret zmtp.Key }

// server returns the CURVE settings for listening sockets.
func (s *Security) server() *zmtp.Curve {
	if s == nil {
		return nil
	}
	return &zmtp.Curve{Server: true, Secret: s.Secret, Authenticate: func(client zmtp.Key, _ net.Addr) error {
		if client != s.Public {
			return errors.New("the client's key does not belong to this mesh")
		}
		return nil
	}}
}

func (s *Security) client() *zmtp.Curve {
	if s == nil {
		return nil
	}
	return &zmtp.Curve{Secret: s.Secret, ServerKey: s.Public}
}

// Listening adds the CURVE server settings to o. Towers and other non-node sockets use it too.
func (s *Security) Listening(o zmtp.Options) zmtp.Options { o.Curve = s.server(); return o }

// Dialling adds the CURVE client settings to o.
func (s *Security) Dialling(o zmtp.Options) zmtp.Options { o.Curve = s.client(); return o }

// ErrKeys reports invalid mesh keys.
var ErrKeys = errors.New("invalid mesh keys")

// ParseSecurity parses the two keys, each 40 characters of Z85. If both are empty, security is off and it returns
// nil.
func ParseSecurity(public, secret string) (*Security, error) {
	if public == "" && secret == "" {
		return nil, nil
	}
	p, err := zmtp.ParseKey(public)
	if err != nil {
		return nil, fmt.Errorf("%w: public: %w", ErrKeys, err)
	}
	s, err := zmtp.ParseKey(secret)
	if err != nil {
		return nil, fmt.Errorf("%w: secret: %w", ErrKeys, err)
	}
	if s.Public() != p {
		return nil, fmt.Errorf("%w: the public key does not match the secret key", ErrKeys)
	}
	return &Security{p, s}, nil
}
