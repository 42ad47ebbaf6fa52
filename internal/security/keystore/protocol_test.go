package keystore

import (
	"crypto/tls"
	"net"
	"testing"
)

// ssl.protocol limits the TLS version of the connections that a node opens, unless ssl.enabled.protocols enables no
// version within that limit.
func TestProtocolSetting(t *testing.T) {
	for want, options := range map[uint16][][]string{
		tls.VersionTLS12: {{"ssl.protocol=TLSv1.2"}},
		tls.VersionTLS13: {nil, {"ssl.protocol=TLS"}, {"ssl.protocol=TLSv1.2", "ssl.enabled.protocols=TLSv1.3"}},
	} {
		for _, o := range options {
			reloader, err := OpenInterBroker(settings(t, append(o, "listeners=NODES://:9093", "listener.security.protocol.map=NODES:SSL",
				"ssl.keystore.location=testdata/server.pem", "ssl.truststore.location=testdata/server.pem")...).TLS("NODES"), func(error) {})
			if err != nil {
				t.Fatal(err)
			}
			here, there := net.Pipe()
			go func() { _ = tls.Server(there, reloader.Config()).HandshakeContext(t.Context()) }() // The client reports a failure.
			c, err := reloader.ClientHandshake(t.Context(), here, "castle:9093")
			if err != nil {
				t.Fatal(err)
			}
			if got := c.(*tls.Conn).ConnectionState().Version; got != want {
				t.Errorf("%v: %s, want %s", o, tls.VersionName(got), tls.VersionName(want))
			}
			here.Close()
			there.Close()
		}
	}
}
