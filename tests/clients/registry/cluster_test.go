// Package registry tests the schema registry with other projects' clients, and against Apache Avro.
package registry

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startCluster starts three nodes, and returns the URLs of their registries.
func startCluster(t *testing.T) []string {
	urls, _ := startClusterWithBroker(t)
	return urls
}

// startClusterWithBroker also returns the Kafka address of a node.
func startClusterWithBroker(t *testing.T) (urls []string, broker string) {
	nodes := node.Cluster{Size: 3, OptionsOf: func(int) []string {
		address := node.FreeAddr(t)
		urls = append(urls, "http://"+address)
		return []string{"durability=os", "http.listen=" + address}
	}}.Start(t)
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		response, err := http.Get(urls[0] + "/cluster")
		must(t, err)
		status, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err == nil && strings.Count(string(status), `"fenced":false`) == 3 {
			return urls, nodes[0].Addr
		}
	}
	t.Fatal("the cluster has not formed")
	return nil, ""
}
