package simulation

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/test/testca"
	"github.com/barnabas-log/barnabas/model"
)

// addWithMutualTLS adds a node that connects to the others with a certificate.
func (c *Cluster) addWithMutualTLS(t *testing.T, keystore, truststore string) {
	t.Helper()
	join := ""
	if len(c.nodes) > 0 {
		join = "10.0.0.1:9093"
	}
	must(t, c.add(t, join, c.nodeListener("SSL", "inter.broker.listener.name=NODES", "ssl.client.auth=required",
		"ssl.endpoint.identification.algorithm=", "ssl.keystore.location="+keystore, "ssl.truststore.location="+truststore)))
}

// The steps are those of "A CA's private key" in docs/operating/rotate.md.
func TestCAOfNodesIsReplacedInTheirFiles(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		oldCA, newCA := testca.New(t, "old"), testca.New(t, "new")
		keystore, truststore := oldCA.Issue("node").Keystore(), testca.File(t, oldCA.PEM())
		for range 3 {
			c.addWithMutualTLS(t, keystore, truststore)
		}
		w := c.addPlainWriter(t, 3, nil)
		newKey, err := os.ReadFile(newCA.Issue("node").Keystore())
		must(t, err)
		replace := func(file string, parts ...[]byte) {
			testca.Replace(t, file, parts...)
			time.Sleep(10 * time.Second)
			checkHealthy(t, c, w)
		}
		replace(truststore, oldCA.PEM(), newCA.PEM())
		replace(keystore, newKey)
		replace(truststore, newCA.PEM())
		c.rollWith(t, w)
	})
}

func TestCAOfNodesIsReplacedByDynamicSettingsOnlyInOrder(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		oldCA, newCA := testca.New(t, "old"), testca.New(t, "new")
		const keystore, truststore = "listener.name.nodes.ssl.keystore.location=", "listener.name.nodes.ssl.truststore.location="
		oldKey, newKey := oldCA.Issue("node").Keystore(), newCA.Issue("node").Keystore()
		onlyOld := testca.File(t, oldCA.PEM())
		set := func(node int, setting string) error {
			return c.changeSetting(dynconfig.OfBroker(model.NodeID(c.idOf(node))), setting)
		}
		expectRejection := func(node int, setting, want string) {
			t.Helper()
			if err := set(node, setting); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s got %v, want a rejection with %q", setting, err, want)
			}
		}
		c.addWithMutualTLS(t, oldKey, onlyOld)
		must(t, set(0, keystore+newKey), set(0, keystore+oldKey)) // No other node verifies the certificate yet.
		c.addWithMutualTLS(t, oldKey, onlyOld)
		c.addWithMutualTLS(t, oldKey, onlyOld)
		w := c.addPlainWriter(t, 3, nil)

		onlyNew := truststore + testca.File(t, newCA.PEM())
		for node := range c.nodes {
			expectRejection(node, keystore+newKey, "first add its CA to the truststores")
			expectRejection(node, onlyNew, "keep its CA in the truststore")
		}
		for _, step := range []string{truststore + testca.File(t, oldCA.PEM(), newCA.PEM()), keystore + newKey, onlyNew} {
			for node := range c.nodes {
				must(t, set(node, step))
			}
		}
		c.rollWith(t, w, keystore+newKey, onlyNew) // A starting node reaches the others with the settings of its file.
	})
}

// A listener for clients may trust only the CA of their certificates, as Kafka allows.
func TestKeystoreForClientsNeedsNoTrustedCA(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		ca := testca.New(t, "old")
		for _, join := range []string{"", "10.0.0.1:9092"} {
			must(t, c.add(t, join, c.nodeListener("SSL", "inter.broker.listener.name=CLIENTS", "ssl.client.auth=required",
				"ssl.keystore.location="+ca.Issue("node").Keystore(), "ssl.truststore.location="+testca.File(t, ca.PEM()))))
		}
		public := testca.New(t, "public").Issue("node").Keystore()
		must(t, c.changeSetting(dynconfig.OfBroker(model.NodeID(c.idOf(0))), "listener.name.nodes.ssl.keystore.location="+public))
	})
}
