//go:build integration

package mirror

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const password = "correct-horse-battery-staple"

// authorizer lets the test and its applications do everything on a plaintext listener.
var authorizer = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"}

// securedKafka is a cluster of three nodes. The mirror uses its listener with TLS and SCRAM.
type securedKafka struct {
	*site
	brokers                []*kafka.Broker
	secureAddr, properties string
}

func startSecuredKafka(t *testing.T) *securedKafka {
	dir, ports := t.TempDir(), node.FreePorts(t, 9)
	keystore, ca := writeCertificate(t, dir)
	k := &securedKafka{brokers: make([]*kafka.Broker, 3), secureAddr: fmt.Sprint("127.0.0.1:", ports[6]), properties: filepath.Join(dir, "client.properties")}
	const login = "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required"
	must(t, os.WriteFile(k.properties, fmt.Appendf(nil, "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nssl.truststore.type=PEM\n"+
		"ssl.truststore.location=%s\n%s username=\"mirror\" password=%q;\n", ca, login, password), 0o600))
	var starting sync.WaitGroup // A broker listens only once a majority of the voters runs.
	errs := make([]error, 3)
	for i := range k.brokers {
		home, listeners := t.TempDir(), fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,SASL_SSL://127.0.0.1:%d", ports[i], ports[6+i])
		properties := kafka.Properties(home, ports[i], ports[3+i], slices.Concat(sourceSettings, authorizer, []string{
			fmt.Sprint("node.id=", i+1), fmt.Sprintf("controller.quorum.voters=1@127.0.0.1:%d,2@127.0.0.1:%d,3@127.0.0.1:%d", ports[3], ports[4], ports[5]),
			fmt.Sprintf("listeners=%s,CONTROLLER://127.0.0.1:%d", listeners, ports[3+i]), "advertised.listeners=" + listeners,
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
			"ssl.keystore.type=PEM", "ssl.keystore.location=" + keystore, "sasl.enabled.mechanisms=SCRAM-SHA-512",
			"listener.name.sasl_ssl.scram-sha-512." + login + ";", "default.replication.factor=3", "min.insync.replicas=2",
			"offsets.topic.replication.factor=3", "transaction.state.log.replication.factor=3",
		})...)
		starting.Go(func() { k.brokers[i], errs[i] = kafka.Start(home, ports[i], properties) })
	}
	starting.Wait()
	for _, b := range k.brokers {
		if b != nil {
			t.Cleanup(func() { _ = b.Kill() }) // The test kills one itself.
		}
	}
	must(t, cmp.Or(errs...))
	k.site = open(t, k.brokers[0].Addr)
	k.await("<nil>$", "topic", "create", "orders", "--partitions", "6", "--replication-factor", "3") // All three brokers have registered.
	k.run("user add mirror --password " + password)
	for _, right := range []string{
		"--operation Read --operation DescribeConfigs --topic *", "--operation Describe --group *", "--operation Describe --cluster",
	} {
		k.run("acl create --allow-principal User:mirror " + right)
	}
	return k
}

func writeCertificate(t *testing.T, dir string) (keystore, ca string) {
	server := httptest.NewTLSServer(nil) // Only its certificate for 127.0.0.1 is used.
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	keystore, ca = filepath.Join(dir, "broker.pem"), filepath.Join(dir, "ca.pem")
	must(t, cmp.Or(err, os.WriteFile(ca, certificate, 0o600),
		os.WriteFile(keystore, append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), certificate...), 0o600)))
	return keystore, ca
}

// migrateSecuredCluster moves an exactly-once application between two clusters of three nodes. Meanwhile the source
// deletes records and tombstones that the mirror lacks, and each cluster loses a node.
func migrateSecuredCluster(t *testing.T) {
	java, source := program(t), startSecuredKafka(t)
	nodes := node.StartCluster(t, 3, slices.Concat(quick, authorizer, []string{"log.cleaner.backoff.ms=500", "mirror.credentials.secret=example"})...)
	target := open(t, nodes[0].Addr)
	source.run("topic create words copies purged")
	source.run("topic create table -c cleanup.policy=compact -c segment.ms=1 -c min.cleanable.dirty.ratio=0 -c delete.retention.ms=100")
	source.run("acl create --allow-principal User:shop --operation Write --topic orders")
	source.write("orders", produce.Options{}, slices.Repeat(strings.Fields("a b c d e f g h"), 25)...)
	source.write("words", produce.Options{}, slices.Repeat([]string{"ant", "bee", "cat"}, 20)...)
	source.write("purged", produce.Options{}, "a")
	source.write("table", produce.Options{}, "deleted", "kept")
	source.copyWords()

	create := "mirror create old --acls --source " + source.secureAddr + " --source-config " + source.properties
	target.await("<nil>$", strings.Fields(create+" --dry-run")...) // The user may not have reached all brokers yet.
	target.run(create + " --throttle 20KB")
	target.await("^deleted\nkept\n<nil>$", "consume", "table", "-e")
	target.await("^a\n<nil>$", "consume", "purged", "-e")
	target.run("mirror pause old purged table")
	must(t, source.brokers[2].Kill()) // Each replica compacts on its own, so the leaders must not change after this.
	source.write("purged", produce.Options{}, "b", "c", "d")
	_, err := source.Admin().DeleteRecords(source.ctx, map[model.Partition]model.Offset{{Topic: "purged"}: 3})
	must(t, cmp.Or(err, source.Producer(produce.Options{}).Produce(source.ctx, barnabas.Record{Topic: "table", Key: []byte("d")})))
	source.until("the source has removed the tombstone", func() error {
		source.write("table", produce.Options{}, "z")
		return source.prints(`^k\s+(z\s+)+<nil>$`, "consume", "table", "-e", "--format", "%k")
	})

	nodes[2].Kill()
	source.write("words", produce.Options{}, slices.Repeat([]string{"dog", "eel"}, 20)...)
	target.run("mirror resume old")
	target.await(`(?s)purged-0 skipped the offsets 1 to 2,.*table +reconciling`, "mirror", "status", "old")
	nodes[2].Again()
	target.await("<nil>$", "mirror", "promote", "old", "--dry-run")
	target.await("<nil>$", "mirror", "verify", "old")
	target.await("5 topics promoted", "mirror", "promote", "old")
	must(t, target.prints(`^k\s+(z\s+)+<nil>$`, "consume", "table", "-e", "--format", "%k"))
	must(t, java("compare", source.addr, target.addr, "words", "purged").Run())
	if got, want := target.committed("orders"), source.committed("orders"); len(got) != 200 || !slices.Equal(got, want) {
		t.Errorf("orders has %d records here and %d on the source, want the same 200", len(got), len(want))
	}
	must(t, target.prints("shop", "acl", "list"))
	target.write("words", produce.Options{}, "fox")
	target.copyWords()

	for _, n := range nodes {
		must(t, findPassword(n.Data))
	}
	target.run("mirror delete old")
	target.until("the keys are erased", func() error {
		for _, n := range nodes {
			if keys, _ := filepath.Glob(filepath.Join(n.Data, "barnabas-mirror-*")); len(keys) > 0 {
				return fmt.Errorf("%v are left", keys)
			}
		}
		return nil
	})
}

// findPassword returns an error unless a data directory has a mirror's key, and lacks the password, also in base64.
func findPassword(dir string) error {
	if keys, _ := filepath.Glob(filepath.Join(dir, "barnabas-mirror-*.key")); len(keys) != 1 {
		return fmt.Errorf("%s has the keys %v, want one", dir, keys)
	}
	return filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
		content, _ := os.ReadFile(path) // It may be a directory.
		for shift := range 3 {
			if bytes.Contains(content, []byte(password)) || bytes.Contains(content, base64.StdEncoding.AppendEncode(nil, []byte(password[shift:shift+24]))) {
				return fmt.Errorf("%s has the password", path)
			}
		}
		return nil
	})
}
