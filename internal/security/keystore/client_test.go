package keystore

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
)

func settings(t *testing.T, options ...string) *config.Broker {
	t.Helper()
	b, _, err := config.Load(config.Sources{Options: options, MemoryBytes: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A node connects to a peer whose certificate is valid for the host name "castle" and for 127.0.0.1.
func TestCallSettings(t *testing.T) {
	f := func(address string, good bool, options ...string) {
		t.Helper()
		s := settings(t, append(options, "listeners=NODES://:9093", "listener.security.protocol.map=NODES:SSL", "ssl.keystore.location=testdata/server.pem", "ssl.client.auth=required")...).TLS("NODES")
		reloader, err := OpenInterBroker(s, func(error) {})
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		answered := make(chan error, 1)
		go func() {
			c, err := l.Accept()
			if err == nil {
				defer c.Close()
				err = tls.Server(c, reloader.Config()).HandshakeContext(t.Context())
			}
			answered <- err
		}()
		here, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		c, err := reloader.ClientHandshake(t.Context(), here, address)
		if (err == nil) != good {
			t.Errorf("%s %v: %v", address, options, err)
		}
		if err == nil {
			defer c.Close()
		}
		if err := <-answered; good && err != nil {
			t.Errorf("%s: the other one says %v", address, err)
		}
	}
	const trust = "ssl.truststore.location=testdata/server.pem"
	f("castle:9093", true, trust)
	f("127.0.0.1:9093", true, trust)
	f("village:9093", false, trust)
	f("village:9093", true, trust, "ssl.endpoint.identification.algorithm=")
	f("castle:9093", false, "ssl.truststore.location=testdata/client.crt")
	f("castle:9093", false, "ssl.truststore.location=testdata/client.crt", "ssl.endpoint.identification.algorithm=")
}
