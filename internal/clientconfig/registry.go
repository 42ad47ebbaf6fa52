package clientconfig

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// readRegistry reads the properties of Confluent's serializers. They may inherit the SASL credentials in s.
func (p *Properties) readRegistry(s *Settings) {
	addresses := strings.Split(p.get("schema.registry.url"), ",")
	if addresses[0] == "" {
		return
	}
	user, password, ok := strings.Cut(p.get("schema.registry.basic.auth.user.info"), ":")
	if strings.EqualFold(p.get("schema.registry.basic.auth.credentials.source"), "SASL_INHERIT") {
		user, password, ok = s.User, s.Password, s.User != ""
	}
	if ok {
		for i, address := range addresses {
			addresses[i] = strings.Replace(address, "://", "://"+url.UserPassword(user, password).String()+"@", 1)
		}
	}
	get := func(key string) string { return p.get("schema.registry." + key) }
	s.Registry, s.RegistryBearer = strings.Join(addresses, ","), p.readRegistryBearer(s)
	files := &Settings{
		CA: cmp.Or(get("ssl.truststore.location"), get("ssl.ca.location")), CAText: get("ssl.truststore.certificates"), CAPassword: get("ssl.truststore.password"),
		Cert: cmp.Or(get("ssl.keystore.location"), get("ssl.certificate.location")), StorePassword: get("ssl.keystore.password"), KeyPassword: get("ssl.key.password"),
	}
	if files.CA+files.CAText+files.Cert != "" {
		files.Key = cmp.Or(get("ssl.key.location"), files.Cert)
		files.resolvePaths(p.locate)
		s.RegistryTLS = files
	}
}

// RegistryTransport returns the HTTP transport for the registry at [Settings.Registry].
func (s *Settings) RegistryTransport() (_ http.RoundTripper, err error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if files := s.RegistryTLS; files != nil {
		if transport, err = files.httpTransport(); err != nil {
			return nil, fmt.Errorf("schema.registry.ssl: %w", err)
		}
	}
	if s.RegistryBearer == nil {
		return transport, nil
	}
	return &bearerTransport{next: transport, bearer: s.RegistryBearer, tokens: tokenCache{oauth: &s.RegistryBearer.OAuth}}, nil
}
