package barnabastest_test

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func checkStart(t *testing.T, settings ...string) {
	c := conn.New(barnabastest.Start(t, settings...).Address(), conn.Options{})
	defer c.Close()
	r, err := c.Do(t.Context(), wire.NewMetadataRequest())
	if err != nil || len(r.(*wire.MetadataResponse).Brokers) != 1 {
		t.Errorf("%+v %v", r, err)
	}
}

func TestStart(t *testing.T) { checkStart(t) }

func TestStartOnDisk(t *testing.T) {
	dir := t.TempDir()
	checkStart(t, "log.dirs="+dir, "num.partitions=2")
	if _, err := os.Stat(filepath.Join(dir, "meta.properties")); err != nil {
		t.Error(err)
	}
}

func TestCluster(t *testing.T) {
	for _, b := range barnabastest.Cluster(t, 3) {
		c := conn.New(b.Address(), conn.Options{})
		r, err := c.Do(t.Context(), wire.NewDescribeClusterRequest())
		if err != nil || len(r.(*wire.DescribeClusterResponse).Brokers) != 3 {
			t.Errorf("%+v %v", r, err)
		}
		c.Close()
	}
}

func TestClusterOnDisk(t *testing.T) {
	dir := t.TempDir()
	barnabastest.Cluster(t, 2, "log.dirs="+dir)
	if _, err := os.Stat(filepath.Join(dir, "2", "meta.properties")); err != nil {
		t.Error(err)
	}
}

// BenchmarkStart measures how long a test waits for its broker.
func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		if err := barnabastest.Start(b).Close(); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkHundredBrokers measures how long a hundred tests wait that start at once.
func BenchmarkHundredBrokers(b *testing.B) {
	for b.Loop() {
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() { barnabastest.Start(b) })
		}
		all.Wait()
	}
}

// TestClusterSurvivesFirstNode stops the node that bootstrapped the cluster as soon as Cluster returns.
func TestClusterSurvivesFirstNode(t *testing.T) {
	nodes := barnabastest.Cluster(t, 3)
	if err := nodes[0].Close(); err != nil {
		t.Fatal(err)
	}
	c := conn.New(nodes[1].Address(), conn.Options{})
	defer c.Close()
	req := wire.NewCreateTopicsRequest()
	req.TimeoutMs = 20_000
	topic := wire.Extend(&req.Topics)
	topic.Name, topic.NumPartitions, topic.ReplicationFactor = "letters", 1, 2
	r, err := c.Do(t.Context(), req)
	if err != nil || r.(*wire.CreateTopicsResponse).Topics[0].ErrorCode != 0 {
		t.Errorf("%+v %v", r, err)
	}
}
