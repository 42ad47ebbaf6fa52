package clientconfig

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/bom"
)

// ReadProperties reads a client properties file of Kafka's tools or kcat.
func ReadProperties(file string) (*Settings, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	if text, err = bom.Text(text); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	values, err := config.ParseProperties(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	l, err := fromProperties(values)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	l.relativeTo(filepath.Dir(file))
	return l, nil
}

// fromProperties extracts the connection settings from client properties. It accepts both Kafka's names and those of
// librdkafka, which kcat uses, and ignores other properties.
func fromProperties(values map[string]string) (*Settings, error) {
	first := func(keys ...string) string {
		for _, k := range keys {
			if values[k] != "" {
				return values[k]
			}
		}
		return ""
	}
	l := new(Settings)
	if brokers := first("bootstrap.servers", "metadata.broker.list"); brokers != "" {
		l.Brokers = strings.Split(brokers, ",")
	}
	if l.Registry, _, _ = strings.Cut(values["schema.registry.url"], ","); l.Registry != "" {
		if user, password, ok := strings.Cut(first("schema.registry.basic.auth.user.info", "basic.auth.user.info"), ":"); ok {
			l.Registry = strings.Replace(l.Registry, "://", "://"+url.UserPassword(user, password).String()+"@", 1)
		}
	}
	protocol := strings.ToUpper(first("security.protocol"))
	switch protocol {
	case "", "PLAINTEXT", "SASL_PLAINTEXT":
	case "SSL", "SASL_SSL":
		l.TLS = true
	default:
		return nil, fmt.Errorf("security.protocol %s: want PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocol)
	}
	if strings.HasPrefix(protocol, "SASL") { // Otherwise any SASL properties are unused.
		l.SASL = cmp.Or(first("sasl.mechanism", "sasl.mechanisms"), "GSSAPI") // Kafka's default, which is rejected explicitly.
		l.User, l.Password = first("sasl.username"), first("sasl.password")
		if jaas := values["sasl.jaas.config"]; jaas != "" {
			options := config.JAASOptions(jaas)
			l.User, l.Password, l.Delegated = options["username"], options["password"], strings.EqualFold(options["tokenauth"], "true")
		}
	}
	if l.TLS {
		l.CA, l.Cert, l.Key = first("ssl.truststore.location", "ssl.ca.location"), first("ssl.keystore.location", "ssl.certificate.location"), first("ssl.key.location")
		l.CAPassword, l.StorePassword, l.KeyPassword = values["ssl.truststore.password"], values["ssl.keystore.password"], values["ssl.key.password"]
		l.CAText = first("ssl.truststore.certificates", "ssl.ca.pem")
		l.KeyText = strings.TrimSpace(first("ssl.keystore.key", "ssl.key.pem") + "\n" + first("ssl.keystore.certificate.chain", "ssl.certificate.pem"))
		if l.Cert != "" && l.Key == "" { // Kafka has both in one file.
			l.Key = l.Cert
		}
		algorithm, named := values["ssl.endpoint.identification.algorithm"]
		l.AnyHost = named && (algorithm == "" || algorithm == "none")
	}
	return l, nil
}
