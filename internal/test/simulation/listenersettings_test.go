package simulation

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

const testCertificates = "../../security/keystore/testdata/"

// withSecondListener adds a listener on port 9094 to each broker once the cluster has formed, next to the PLAINTEXT
// listener. It runs f for each broker's address on that listener, with both combined and separate controllers.
func withSecondListener(t *testing.T, protocol string, settings func(*testing.T) []string, f func(t *testing.T, c *Cluster, address string)) {
	t.Helper()
	inBothLayouts(t, nil, func(t *testing.T, c *Cluster) {
		w := c.addPlainWriter(t, 1, nil)
		for _, n := range c.nodes[:3] {
			both := fmt.Sprintf("PLAINTEXT://%s,SECOND://%s:9094", n.address(), n.name)
			n.options = slices.Concat(n.options, settings(t), []string{
				"listeners=" + both, "advertised.listeners=" + both, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECOND:" + protocol,
			})
		}
		c.restartWith(t)
		for _, n := range c.nodes[:3] {
			f(t, c, n.name+":9094")
		}
		must(t, w.produce(0))
	})
}

func TestTLSSettingsOnEveryBroker(t *testing.T) {
	load := func(name string) []tls.Certificate {
		pair, err := tls.LoadX509KeyPair(testCertificates+name, testCertificates+name)
		must(t, err)
		return []tls.Certificate{pair}
	}
	trusted, untrusted := load("client.pem"), load("server.pem")
	withSecondListener(t, "SSL", func(*testing.T) []string {
		return []string{
			"ssl.keystore.location=" + testCertificates + "server.pem", "ssl.truststore.location=" + testCertificates + "client.crt",
			"ssl.client.auth=required", "ssl.enabled.protocols=TLSv1.2", "ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
		}
	}, func(t *testing.T, c *Cluster, address string) {
		for name, config := range map[string]*tls.Config{
			"trusted":               {Certificates: trusted},
			"no certificate":        {},
			"untrusted certificate": {GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &untrusted[0], nil }},
			"disabled protocol":     {Certificates: trusted, MinVersion: tls.VersionTLS13},
			"disabled cipher suite": {Certificates: trusted, CipherSuites: []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}},
		} {
			config.InsecureSkipVerify = true // The broker's checks are under test, not the client's.
			if _, err := c.requestOnce(address, conn.Options{TLS: config}, wire.NewMetadataRequest()); (err == nil) != (name == "trusted") {
				t.Errorf("%s at %s: %v", name, address, err)
			}
		}
	})
}

func TestOAuthSettingsOnEveryBroker(t *testing.T) {
	for _, other := range []string{"", "sasl.oauthbearer.expected.issuer=other", "sasl.oauthbearer.expected.audience=other"} {
		i, unknown := newIssuer(t), newIssuer(t)
		withSecondListener(t, "SASL_PLAINTEXT", func(*testing.T) []string {
			return slices.DeleteFunc(append(i.options(), other), func(s string) bool { return s == "" })
		}, func(t *testing.T, c *Cluster, address string) {
			passes := func(auth sasl.Mechanism) bool {
				_, err := c.requestOnce(address, conn.Options{SASL: auth}, wire.NewMetadataRequest())
				return err == nil
			}
			if valid, forged := passes(i.mechanism("olga")), passes(unknown.mechanism("olga")); valid != (other == "") || forged {
				t.Errorf("%s with %q accepts the issuer's token: %t, a token with an unknown key: %t", address, other, valid, forged)
			}
		})
	}
}

// Each broker enforces connection limits, and replication continues under them.
func TestConnectionLimitsOnEveryBroker(t *testing.T) {
	const limit = 30
	for _, setting := range []string{"listener.name.second.max.connections", "max.connections.per.ip"} {
		withSecondListener(t, "PLAINTEXT", func(*testing.T) []string { return []string{fmt.Sprint(setting, "=", limit)} },
			func(t *testing.T, c *Cluster, address string) {
				accepted := 0
				for range limit + 1 {
					x := conn.New(address, conn.Options{Dial: c.net.host("10.0.1.1").dial})
					defer x.Close()
					ctx, cancel := context.WithTimeout(context.Background(), time.Second)
					defer cancel()
					if _, err := x.Do(ctx, wire.NewMetadataRequest()); err == nil {
						accepted++
					}
				}
				// All simulated hosts count as one IP address, so the other nodes use up part of that limit.
				if accepted == 0 || accepted > limit {
					t.Errorf("%s=%d: %s accepts %d connections", setting, limit, address, accepted)
				}
			})
	}
}

// As in Kafka, the controller's min.insync.replicas becomes the cluster-wide value, which takes precedence over the
// brokers' files. Each broker warns about that, and a topic with three replicas still gets a minimum of two.
func TestControllerMinISROverridesBrokerFiles(t *testing.T) {
	withDedicatedControllers(t, 3, 1, func(t *testing.T, c *Cluster) {
		must(t, c.Settle())
		for _, n := range c.nodes[:3] {
			n.options = append(slices.Clone(n.options), "min.insync.replicas=2")
		}
		if n := c.restartWith(t).count("is overridden by the cluster-wide value"); n != 3 {
			t.Errorf("%d of 3 brokers warn", n)
		}
		w := c.addPlainWriter(t, 1, nil)
		must(t, c.nodes[1].stop(), c.nodes[2].stop())
		time.Sleep(time.Second)
		if got := w.produceOnce(t); got != wire.NotEnoughReplicas {
			t.Errorf("acks=all with one replica in sync: %v", got)
		}
	})
}
