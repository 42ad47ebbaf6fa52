package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/node/format"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	formattedClusterID = "AAAAAAAAAAAAAAAAAAAAAg"
	staticVoters       = "controller.quorum.voters=1@10.0.0.1:9093,2@10.0.0.2:9093,3@10.0.0.3:9093"
	bootstrapServers   = "controller.quorum.bootstrap.servers=10.0.0.1:9093,10.0.0.2:9093,10.0.0.3:9093"
)

// prepareKafkaNode creates a node with Kafka's settings, and a SCRAM listener on port 9094.
func (c *Cluster) prepareKafkaNode(t *testing.T, roles string, more ...string) *node {
	id := len(c.nodes) + 1
	listeners := fmt.Sprintf("PLAINTEXT://10.0.0.%d:9092,SASL_PLAINTEXT://10.0.0.%[1]d:9094", id)
	if roles != "broker" {
		listeners += fmt.Sprintf(",CONTROLLER://10.0.0.%d:9093", id)
	}
	return c.prepare(t, append([]string{
		"process.roles=" + roles, fmt.Sprint("node.id=", id), "listeners=" + listeners, "controller.listener.names=CONTROLLER",
		"inter.broker.listener.name=PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-512",
	}, more...))
}

// copyFormatted gives a node a new disk with a directory of testdata/kafka-storage.
func (n *node) copyFormatted(t *testing.T, dir string) {
	t.Helper()
	n.disk = vfs.NewMem()
	from := os.DirFS("testdata/kafka-storage/" + dir)
	must(t, fs.WalkDir(from, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return cmp.Or(err, datadir.MakeDir(n.disk, path.Join("/data", name)))
		}
		b, err := fs.ReadFile(from, name)
		return cmp.Or(err, vfs.WriteFile(n.disk, path.Join("/data", name), b))
	}))
}

// format runs barnabas format on a node's disk, with the user olga.
func (n *node) format(t *testing.T, o format.Options) {
	t.Helper()
	cfg, err := n.config()
	must(t, err)
	o.Users = []format.User{{Mechanism: "SCRAM-SHA-512", Name: "olga", Password: "castle"}}
	_, err = format.Directories(n.disk, cfg, o, time.Now())
	must(t, err)
}

func (c *Cluster) finalizedFeatures(t *testing.T, broker int) []wire.ApiVersionsResponseFinalizedFeatureKey {
	t.Helper()
	req := wire.NewApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
	return request[*wire.ApiVersionsResponse](t, c, broker, req).FinalizedFeatures
}

// expectFormatted checks that all brokers are one cluster, and that each has the formatted user and feature level.
func (c *Cluster) expectFormatted(t *testing.T, clusterID string, transactionVersion int16) {
	t.Helper()
	must(t, c.addPlainWriter(t, 1, nil).produce(0))
	for i, n := range c.nodes[:len(c.seeds)] {
		if got := n.current.broker.ClusterID(); got != cmp.Or(clusterID, c.nodes[0].current.broker.ClusterID()) {
			t.Errorf("%s belongs to cluster %s", n.name, got)
		}
		if _, err := c.requestOnce(n.name+":9094", conn.Options{SASL: sasl.ScramSHA512("olga", "castle")}, wire.NewMetadataRequest()); err != nil {
			t.Errorf("%s: the formatted user: %v", n.name, err)
		}
		features := c.finalizedFeatures(t, i)
		if !slices.ContainsFunc(features, func(f wire.ApiVersionsResponseFinalizedFeatureKey) bool {
			return f.Name == controller.TransactionVersion && f.MaxVersionLevel == transactionVersion
		}) {
			t.Errorf("%s: features %+v, want transaction.version %d", n.name, features, transactionVersion)
		}
	}
}

// Directories that kafka-storage format has prepared become one cluster, with the formatted id, users and features.
func TestDirectoriesFormattedByKafka(t *testing.T) {
	for _, x := range []struct {
		dir, quorum        string
		transactionVersion int16
	}{{"static", staticVoters, 1}, {"static-4.0", staticVoters, 1}, {"initial", bootstrapServers, 2}} {
		t.Run(x.dir, func(t *testing.T) {
			withNetwork(t, func(t *testing.T, c *Cluster) {
				for i := range 3 {
					c.prepareKafkaNode(t, "broker,controller", x.quorum).copyFormatted(t, fmt.Sprint(x.dir, "/", i+1))
				}
				c.startWithin(t, time.Minute)
				c.expectFormatted(t, formattedClusterID, x.transactionVersion)
				must(t, c.powerFailure())
				c.expectFormatted(t, formattedClusterID, x.transactionVersion)
			})
		})
	}
}

// A node that is formatted with --standalone starts the cluster, and the other nodes wait for it. If its disk is
// formatted that way again, it does not start a second cluster.
func TestStandaloneFormatStartsOneCluster(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		logs := new(logCapture)
		for i, roles := range []string{"broker,controller", "broker,controller", "broker"} {
			n := c.prepareKafkaNode(t, roles, "controller.quorum.bootstrap.servers=10.0.0.1:9093,10.0.0.2:9093")
			n.copyFormatted(t, fmt.Sprint("standalone/", i+1))
			n.log = slog.New(slog.NewTextHandler(logs, nil))
		}
		first := c.nodes[0]
		c.nodes[1].start(1)
		c.nodes[2].start(1)
		time.Sleep(5 * time.Second)
		if logs.count("10.0.0.1:9093: ") < 2 || logs.count("format one controller with --standalone") == 0 {
			t.Errorf("the nodes do not say what they wait for:\n%s", &logs.text)
		}
		first.start(1)
		must(t, first.await(), c.nodes[1].await(), c.nodes[2].await())
		c.voters = 1
		c.expectFormatted(t, formattedClusterID, 2)

		must(t, first.stop())
		disk := first.disk
		first.copyFormatted(t, "standalone/1")
		expectStartFailure(t, first, "format it with --no-initial-controllers")
		first.disk = disk
	})
}

// Static voters form one cluster no matter where a crash interrupts their first start. A formatted broker that
// starts before them is not mistaken for that cluster. A voter whose disk is formatted again rejoins the cluster.
func TestStaticVotersSurviveCrashes(t *testing.T) {
	for seed := range seeds.Each(t, 10) {
		withNetwork(t, func(t *testing.T, c *Cluster) {
			for i := range 3 {
				c.prepareKafkaNode(t, "broker,controller", staticVoters).copyFormatted(t, fmt.Sprint("static/", i+1))
			}
			c.prepareKafkaNode(t, "broker", staticVoters).format(t, format.Options{ClusterID: formattedClusterID})
			c.voters = 3
			var starting sync.WaitGroup
			for i, n := range c.nodes {
				rng := rand.New(rand.NewPCG(seed, uint64(i)))
				starting.Go(func() {
					for range rng.IntN(4) {
						time.Sleep(time.Duration(rng.IntN(3000)) * time.Millisecond)
						n.start(rng.Uint64())
						n.crash([]stopKind{kill, powerCut}[rng.IntN(2)], 1+rng.IntN(25))
					}
					n.start(rng.Uint64())
				})
			}
			starting.Wait()
			for _, n := range c.nodes {
				must(t, n.await())
			}
			c.expectFormatted(t, formattedClusterID, 1)
			c.expectDynamicQuorum(t)

			replaced := c.nodes[2]
			must(t, replaced.stop())
			replaced.copyFormatted(t, "static/3")
			replaced.start(1)
			must(t, replaced.await(), c.Settle())
		})
	}
}

// In each mode of barnabas format, three formatted nodes become one cluster.
func TestFormattedNodesBecomeOneCluster(t *testing.T) {
	voters, err := format.ParseVoters("1@10.0.0.1:9093:TLifn49P4zWRKZAhwq7uEQ,2@10.0.0.2:9093:TLifn49P4zWRKZAhwq7uEg,3@10.0.0.3:9093:TLifn49P4zWRKZAhwq7uEw")
	must(t, err)
	same := func(m format.Mode) [3]format.Mode { return [3]format.Mode{m, m, m} }
	for name, x := range map[string]struct {
		clusterID, quorum string
		modes             [3]format.Mode
	}{
		"only users":          {"", bootstrapServers, same(format.Automatic)},
		"cluster id":          {"my-cluster", bootstrapServers, same(format.Automatic)},
		"static voters":       {formattedClusterID, staticVoters, same(format.Automatic)},
		"initial controllers": {formattedClusterID, bootstrapServers, same(format.InitialControllers)},
		"standalone":          {formattedClusterID, bootstrapServers, [3]format.Mode{format.Standalone, format.NoInitialControllers, format.NoInitialControllers}},
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(t *testing.T, c *Cluster) {
				for _, mode := range x.modes {
					c.prepareKafkaNode(t, "broker,controller", x.quorum).format(t, format.Options{
						ClusterID: x.clusterID, Mode: mode, Voters: voters, Features: map[string]int16{controller.TransactionVersion: 1},
					})
				}
				c.startWithin(t, time.Minute)
				c.expectFormatted(t, x.clusterID, 1)
			})
		})
	}
}

// The records written by format are applied once, and not again at a restart. A node that was formatted with other
// users and joins an existing cluster reports that those users are missing.
func TestFormattedUsersAreAppliedOnce(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		const quorum = "controller.quorum.voters=1@10.0.0.1:9093"
		first := c.prepareKafkaNode(t, "broker,controller", quorum)
		first.copyFormatted(t, "static/1")
		c.startWithin(t, time.Minute)
		remove := &wire.AlterUserScramCredentialsRequest{Deletions: []wire.AlterUserScramCredentialsRequestScramCredentialDeletion{{Name: "olga", Mechanism: metadata.ScramSHA512}}}
		must(t, errorOf(request[*wire.AlterUserScramCredentialsResponse](t, c, 0, remove).Results[0].ErrorCode))
		c.prepareKafkaNode(t, "broker,controller", quorum).copyFormatted(t, "static/2")
		if n := c.restartWith(t).count("a user from this node's --add-scram is missing"); n != 1 {
			t.Errorf("%d warnings about the missing user, want 1", n)
		}
		for _, n := range c.nodes {
			if _, err := c.requestOnce(n.name+":9094", conn.Options{SASL: sasl.ScramSHA512("olga", "castle")}, wire.NewMetadataRequest()); !errors.Is(err, conn.ErrAuthentication) {
				t.Errorf("%s: the deleted user: %v", n.name, err)
			}
		}
	})
}

// A cluster starts at the metadata.version of --release-version, with the feature levels of that version.
func TestClusterStartsAtFormattedReleaseVersion(t *testing.T) {
	withNetwork(t, func(t *testing.T, c *Cluster) {
		const quorum = "controller.quorum.voters=1@10.0.0.1:9093"
		c.prepareKafkaNode(t, "broker,controller", quorum).copyFormatted(t, "release-3.9/1")
		c.prepareKafkaNode(t, "broker", quorum)
		c.prepareKafkaNode(t, "broker", quorum)
		c.voters = 1
		c.startWithin(t, time.Minute)
		must(t, c.addPlainWriter(t, 1, nil).produce(0))
		features := c.finalizedFeatures(t, 2)
		features = slices.DeleteFunc(features, func(f wire.ApiVersionsResponseFinalizedFeatureKey) bool { return f.Name == controller.KRaft().Name })
		if len(features) != 1 || features[0].MaxVersionLevel != 21 {
			t.Errorf("features %+v, want only metadata.version 21", features)
		}
	})
}

// expectDynamicQuorum checks what Kafka's tools need to replace a voter, and a static quorum of Kafka lacks.
func (c *Cluster) expectDynamicQuorum(t *testing.T) {
	t.Helper()
	must(t, c.Settle())
	isKRaft := func(f wire.ApiVersionsResponseFinalizedFeatureKey) bool {
		return f.Name == "kraft.version" && f.MaxVersionLevel == 1
	}
	if features := c.finalizedFeatures(t, 0); !slices.ContainsFunc(features, isKRaft) {
		t.Errorf("kraft.version is not finalized: %+v", features)
	}
	q := wire.NewDescribeQuorumRequest()
	topic := wire.Extend(&q.Topics)
	topic.TopicName = "__cluster_metadata"
	wire.Extend(&topic.Partitions)
	voters := request[*wire.DescribeQuorumResponse](t, c, 0, q).Topics[0].Partitions[0].CurrentVoters
	if len(voters) != c.voters {
		t.Errorf("the voters are %+v, want %d", voters, c.voters)
	}
	for _, v := range voters {
		if v.ReplicaDirectoryID == (wire.UUID{}) {
			t.Errorf("voter %d has no directory id", v.ReplicaID)
		}
	}
}
