package restproxy

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/wire"
)

// inDialect returns an encoder that stores JSON text as http.api.dialect says. The bytes of a key decide its partition.
func (p *Proxy) inDialect(f format, encode encoder) encoder {
	if !p.opts.ConfluentDialect || f != formatJSON {
		return encode
	}
	return func(text []byte) ([]byte, error) {
		text, err := compactJSON(text)
		if err != nil {
			return nil, err
		}
		return encode(serde.WithJacksonEscapes(text))
	}
}

// withDialectErrors makes metadata and administration routes report an unknown topic as http.api.dialect says.
func (p *Proxy) withDialectErrors(routes []route) []route {
	if !p.opts.ConfluentDialect {
		return routes
	}
	for i, r := range routes {
		routes[i].serve = func(q *request) error {
			err := r.serve(q)
			if errors.Is(err, wire.UnknownTopicOrPartition) {
				return gateway.Errorf(40403, "%v", err)
			}
			return err
		}
	}
	return routes
}
