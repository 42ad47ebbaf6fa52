package incident_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/process"
	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
	"github.com/barnabas-log/barnabas/internal/test/onecore"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/internal/web/nodeconsole"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
)

// TestMain hides the caller's settings, which the commands would otherwise read.
func TestMain(m *testing.M) {
	for _, name := range []string{"BARNABAS_BROKERS", "BARNABAS_CLUSTER", "BARNABAS_PASSWORD"} {
		os.Unsetenv(name)
	}
	os.Setenv("XDG_CONFIG_HOME", filepath.Join(os.TempDir(), "barnabas-no-such-directory"))

	// The runtime creates its channels for signals at their first use, which must not be in virtual time.
	process.DelaySIGPIPE()(nil)
	onecore.Main(m)
}

// faultyNode is the node that the faults hit. The commands bootstrap from node 1.
const faultyNode = 3

// site is a cluster of three nodes with a little data:
//
//   - The topics orders and audit have three partitions of 100 records each. Node N leads partition N-1. The partitions of orders have
//     three replicas, and those of audit one.
//   - The group billing has committed offset 10 in both topics, and the group shipping offset 40 in orders.
type site struct {
	*faultcluster.Cluster
	t      *testing.T
	client *barnabas.Client
}

// onSite runs a test in virtual time. settings are further broker settings, as key=value.
func onSite(t *testing.T, test func(*testing.T, *site), settings ...string) {
	onSiteWithLogin(t, nil, test, settings...)
}

// onSiteWithLogin is like [onSite] for a cluster whose clients must authenticate. login is for the site's own client.
func onSiteWithLogin(t *testing.T, login []barnabas.DialOption, test func(*testing.T, *site), settings ...string) {
	// Each node coordinates a part of the groups and transactions.
	settings = append([]string{"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"}, settings...)
	synctest.Test(t, func(t *testing.T) {
		s := &site{Cluster: startCluster(t, 3, settings...), t: t}
		s.client = s.dial(login...)
		s.fill()
		test(t, s)
	})
}

// startCluster starts empty nodes on a private network, in the virtual time of the caller.
func startCluster(t *testing.T, nodes int, settings ...string) *faultcluster.Cluster {
	return testnode.StartFaultCluster(t, faultcluster.Options{Nodes: nodes, Private: true, Settings: settings, NewFrontend: nodeconsole.NewFrontend})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// dial returns a new client, which knows nothing of the cluster yet.
func (s *site) dial(options ...barnabas.DialOption) *barnabas.Client {
	cl, err := barnabas.Dial(s.t.Context(), s.Brokers()[0], append(options, barnabas.Dialer(s.Dial))...)
	must(s.t, err)
	s.t.Cleanup(func() { cl.Close() })
	return cl
}

func (s *site) fill() {
	ctx, a := s.t.Context(), s.client.Admin()
	must(s.t, a.CreateTopics(ctx,
		admin.NewTopic{Name: "orders", Placed: [][]model.NodeID{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}},
		admin.NewTopic{Name: "audit", Placed: [][]model.NodeID{{1}, {2}, {3}}, Config: map[string]string{"min.insync.replicas": "1"}}))

	var records []barnabas.Record
	billing, shipping := map[model.Partition]model.Offset{}, map[model.Partition]model.Offset{}
	for index := range int32(3) {
		for _, topic := range []string{"orders", "audit"} {
			for i := range 100 {
				records = append(records, barnabas.Record{Topic: topic, Partition: index, Value: fmt.Appendf(nil, "%s-%d-%d", topic, index, i)})
			}
			billing[model.Partition{Topic: topic, Index: index}] = 10
		}
		shipping[model.Partition{Topic: "orders", Index: index}] = 40
	}
	p := s.client.Producer(produce.Options{Partitioner: produce.ManualPartitioner})
	must(s.t, p.Produce(ctx, records...))
	must(s.t, p.Close(ctx))
	must(s.t, a.Commit(ctx, "billing", billing))
	must(s.t, a.Commit(ctx, "shipping", shipping))
}

func (s *site) tempFile(text string) string {
	path := filepath.Join(s.t.TempDir(), "cluster.yaml")
	must(s.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
