package bridge

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

var now = time.UnixMilli(1_700_000_000_000)

// testCluster is a metadata image to which the controller's records are applied, and in-memory partitions that
// follow it.
type testCluster struct {
	*testing.T
	config  *config.Broker
	tracker *metadata.Tracker
	rules   controller.Rules
	fs      *vfs.Mem
	parts   map[model.TopicID]map[int32]*partition.Partition
	// missing are partitions that cannot be served.
	missing map[model.Partition]bool
}

func newCluster(t *testing.T) *testCluster {
	b, _, err := config.Load(config.Sources{Options: []string{"node.id=1"}, MemoryBytes: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	c := &testCluster{
		T: t, config: b, tracker: metadata.NewTracker(metadata.Empty()), fs: vfs.NewMem(),
		parts: map[model.TopicID]map[int32]*partition.Partition{}, missing: map[model.Partition]bool{},
	}
	c.rules = controller.Rules{Config: b, Random: rand.NewChaCha8([32]byte{}), Now: time.Now, Place: func(model.Partition) model.UUID { return model.UUID{7} }}
	c.apply(controller.Bootstrap(1), nil)
	c.apply(controller.Register(c.image(), metadata.Broker{ID: 1, Directories: []model.UUID{{7}}}, c.rules.Random))
	return c
}

func (c *testCluster) image() *metadata.Image { return c.tracker.Image() }

func (c *testCluster) apply(records []metadata.Record, err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
	if _, err := c.tracker.Apply(c.image().End(), records); err != nil {
		c.Fatal(err)
	}
}

// addProducers registers Dafka producers for a topic.
func (c *testCluster) addProducers(topic string, addresses ...string) {
	c.Helper()
	records, errs := c.rules.DafkaProducers(c.image(), []controller.DafkaTopic{{Name: topic, Producers: addresses}}, 1000)
	c.apply(records, errs[0])
}

// createTopic creates a Kafka topic. configs holds key and value pairs.
func (c *testCluster) createTopic(name string, partitions int32, configs ...string) {
	c.Helper()
	s := controller.TopicSpec{Name: name, Partitions: partitions, Replication: 1}
	for i := 0; i < len(configs); i += 2 {
		s.Configs = append(s.Configs, config.Override{Name: configs[i], Value: &configs[i+1]})
	}
	records, created, err := c.rules.CreateTopics(c.image(), []controller.TopicSpec{s})
	if err == nil {
		err = created[0].Err
	}
	c.apply(records, err)
}

func (c *testCluster) alter(topic, key, value string) {
	c.Helper()
	records, errs, err := c.rules.AlterConfigs(c.image(), []controller.ConfigChange{{
		Resource: metadata.Resource{Type: metadata.ResourceTopic, Name: topic}, Keys: []controller.KeyChange{{Name: key, Value: value}},
	}})
	if err == nil {
		err = errs[0]
	}
	c.apply(records, err)
}

func (c *testCluster) delete(topic string) {
	c.Helper()
	records, errs := c.rules.DeleteTopics(c.image(), []model.TopicID{c.image().Topic(topic).ID})
	c.apply(records, errs[0])
}

// find returns a partition and creates it if needed, as the replica manager does.
func (c *testCluster) find(id model.TopicID, p model.Partition) (*partition.Partition, error) {
	if c.missing[p] {
		return nil, partition.ErrOffline
	}
	if c.parts[id] == nil {
		c.parts[id] = map[int32]*partition.Partition{}
	}
	if c.parts[id][p.Index] == nil {
		overrides := c.image().Config(metadata.Resource{Type: metadata.ResourceTopic, Name: p.Topic})
		c.parts[id][p.Index] = c.open("/"+id.String()+p.String(), p, overrides)
	}
	return c.parts[id][p.Index], nil
}

// syncingDisk syncs a partition as soon as it is dirty.
type syncingDisk struct{ partition.NoDisk }

func (syncingDisk) NeedsSync(x *partition.Partition) {
	go func() {
		if s, err := x.BeginSync(); err == nil {
			x.FinishSync(s, s.Flush())
		}
	}()
}

// open opens a partition that is synced as soon as it is dirty.
func (c *testCluster) open(dir string, p model.Partition, overrides map[string]string) *partition.Partition {
	c.Helper()
	cfg, err := config.ResolveTopic(c.config, overrides)
	if err != nil {
		c.Fatal(err)
	}
	if err := c.fs.MkdirAll(dir); err != nil {
		c.Fatal(err)
	}
	x, err := partition.Open(partition.Options{
		FS: c.fs, Dir: dir, ID: p, Self: 1, Config: &cfg, ProducerExpiry: time.Hour, Unverified: true,
		Disk: syncingDisk{},
	})
	if err != nil {
		c.Fatal(err)
	}
	x.Assign(isr.Assignment{Epoch: 1, Leader: 1, ISR: []model.NodeID{1}, Replicas: []model.NodeID{1}})
	return x
}

// bridge returns a bridge that is not connected to a mesh.
func (c *testCluster) bridge() *Bridge {
	b := &Bridge{opts: Options{
		Config: dafka.DefaultConfig(), Self: 1, ClusterID: "cluster", Partition: c.find, MaxPartitions: 1000,
		Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler),
		Members: &mesh.MembersFile{FS: vfs.NewMem(), Dir: "/"}, HasController: func() bool { return true },
		Allows:      func(*metadata.Image, acl.Operation, string) bool { return true },
		IsUnwritten: func(context.Context, string) (bool, error) { return false, nil },
	}}
	b.opts.ToController = Assigner{Rules: c.rules, Image: c.image, Propose: func(_ context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
		c.apply(decide(c.image()))
		b.Publish(nil, c.image())
		return nil
	}}.Serve
	b.mu.image, b.mu.table = c.image(), &table{}
	b.admission, b.writer, b.reader, b.publisher = newAdmission(b), newWriter(b, "W", "R"), newReader(b, "R", "W"), newPublisher(b)
	return b
}

func batch(t testing.TB, o record.BuilderOptions, values ...string) record.Batch {
	t.Helper()
	b := record.NewBuilder(o)
	for _, v := range values {
		if err := b.Add(record.Record{Timestamp: now.UnixMilli(), Value: []byte(v)}); err != nil {
			t.Fatal(err)
		}
	}
	_, out, err := b.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
