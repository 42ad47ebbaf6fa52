package simulation

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/test/aged"
	"github.com/barnabas-log/barnabas/internal/test/iocount"
)

// A bridge opens real sockets, so its page is counted on one node in real time.
func TestDafkaPageDoesNotGrowWithAge(t *testing.T) {
	//test:norace
	tower, err := net.Listen("tcp", "127.0.0.1:0") // It never answers.
	must(t, err)
	defer tower.Close()
	file := filepath.Join(t.TempDir(), "mesh.zpl")
	const mesh = "beacon\n    bind = tcp://127.0.0.1:*\n    sub_address = tcp://%[1]s\n    pub_address = tcp://%[1]s\n"
	must(t, os.WriteFile(file, fmt.Appendf(nil, mesh, tower.Addr()), 0o600))
	everydayEvent{name: dafkaPage}.compare(t, dafkaPageCost(t, youngAge, file), dafkaPageCost(t, oldAge, file))
}

const dafkaPage = "/console/cluster/dafka"

func dafkaPageCost(t *testing.T, age int, meshFile string) iocount.Cost {
	c := &agedCluster{operator: &operator{Cluster: &Cluster{rng: rand.New(rand.NewPCG(1, 1)), net: newNetwork(1)}, t: t}}
	defer func() { must(t, c.Stop()) }()
	n := c.prepareCounted()
	must(t, c.startAll(0, n))
	c.create(admin.NewTopic{Name: "published", Partitions: 1, Replicas: 1, Config: map[string]string{"dafka.publish": "true"}})
	log := aged.Log{Start: agedStart, Segments: age, Batches: 8, Epochs: age, Age: time.Hour}
	c.stopAndAge(t, aged.History{Topics: map[string]aged.Log{"published": log}, KeptTopics: age}, "/data")
	n.options = append(n.options, "dafka.enable=true", "dafka.config="+meshFile)
	must(t, c.startAll(0, n))
	costs := make([]iocount.Cost, 50) // The cheapest request is one that has met no background work.
	for i := range costs {
		costs[i] = c.count.Measure(func() { c.showPage(dafkaPage) })
	}
	return slices.MinFunc(costs, func(a, b iocount.Cost) int {
		return cmp.Or(cmp.Compare(a.Operations, b.Operations), cmp.Compare(a.Allocations, b.Allocations))
	})
}
