//go:build integration

package released

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// The error code for an unknown topic shows the REST proxy's dialect.
func TestOnlyNewClustersGetConfluentsDialect(t *testing.T) {
	for dir, want := range map[string]string{unpack(t, "testdata/27af88d9/broker.tar.gz"): "40401", t.TempDir(): "40403"} {
		l := &load{t: t}
		address := node.FreeAddr(t)
		n := node.Start(t, settings(dir, "http.listen="+address)...)
		n.Stop()
		n.Again()
		r, err := http.Get("http://" + address + "/topics/missing")
		l.ok(err)
		body, err := io.ReadAll(r.Body)
		r.Body.Close()
		if err != nil || !strings.Contains(string(body), want) {
			t.Errorf("got %s, %v; want the code %s", body, err, want)
		}
	}
}
