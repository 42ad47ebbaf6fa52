package controller

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// testCluster is a metadata image to which the controller's records are applied.
type testCluster struct {
	t       testing.TB
	tracker *metadata.Tracker
	rules   Rules
}

func newCluster(t testing.TB, brokers ...model.NodeID) *testCluster {
	t.Helper()
	b, _, err := config.Load(config.Sources{Options: []string{"node.id=1", "num.partitions=3"}, MemoryBytes: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	c := &testCluster{t: t, tracker: metadata.NewTracker(metadata.Empty()), rules: Rules{
		Config: b, Random: rand.NewChaCha8([32]byte{}), Place: func(model.Partition) model.UUID { return model.UUID{7} },
	}}
	c.apply(Bootstrap(1))
	for _, id := range brokers {
		records, err := Register(c.tracker.Image(), metadata.Broker{ID: id, Directories: []model.UUID{{7}}}, c.rules.Random)
		if err != nil {
			t.Fatal(err)
		}
		c.apply(records)
	}
	return c
}

func (c *testCluster) apply(records []metadata.Record) {
	c.t.Helper()
	if _, err := c.tracker.Apply(c.tracker.Image().End(), records); err != nil {
		c.t.Fatal(err)
	}
}

// create creates topics and returns the results.
func (c *testCluster) create(specs ...TopicSpec) []TopicCreated {
	c.t.Helper()
	records, created, err := c.rules.CreateTopics(c.tracker.Image(), specs)
	if err != nil {
		c.t.Fatal(err)
	}
	c.apply(records)
	return created
}

func topicSpec(name string) TopicSpec { return TopicSpec{Name: name, Partitions: 1, Replication: 1} }

func TestTopicNameValidation(t *testing.T) {
	f := func(name string, ok bool) {
		t.Helper()
		err := CheckName(name)
		if ok != (err == nil) || err != nil && (!errors.Is(err, ErrInvalidName) || !strings.HasPrefix(err.Error(), "Topic name is invalid: ")) {
			t.Errorf("%q: %v", name, err)
		}
	}
	f("a", true)
	f("A.b_c-9", true)
	f("...", true)
	f(strings.Repeat("x", 249), true)
	f("", false)
	f(".", false)
	f("..", false)
	f("a b", false)
	f("a/b", false)
	f("ü", false)
	f("a\x00", false)
	f(strings.Repeat("x", 250), false)
}

// Names that differ only in '.' and '_' collide, whichever was created first. Two names in the same request do not
// collide, because Kafka checks against the state before the request.
func TestTopicNamesCollideOnDotAndUnderscore(t *testing.T) {
	f := func(existing, name, want string) {
		t.Helper()
		c := newCluster(t, 1)
		if err := c.create(topicSpec(existing))[0].Err; err != nil {
			t.Fatal(err)
		}
		err := c.create(topicSpec(name))[0].Err
		if got := errorText(err); got != want || err != nil && !errors.Is(err, ErrInvalidName) {
			t.Errorf("%s beside %s: %q, want %q", name, existing, got, want)
		}
	}
	f("a.b", "a_b", "Topic 'a_b' collides with existing topic: a.b")
	f("a_b", "a.b", "Topic 'a.b' collides with existing topic: a_b")
	f("_x.y", ".x_y", "Topic '.x_y' collides with existing topic: _x.y")
	f("a.b", "a-b", "")
	f("a.b", "ab", "")
	f("a.b.c", "a.b_d", "")
	f("a.bc", "a_b", "")

	c := newCluster(t, 1)
	for _, created := range c.create(topicSpec("p.q"), topicSpec("p_q")) {
		if created.Err != nil {
			t.Error(created.Err)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestExistingAndDuplicateTopics(t *testing.T) {
	c := newCluster(t, 1)
	created := c.create(topicSpec("twice"), topicSpec("once"), topicSpec("twice"), topicSpec("__cluster_metadata"), topicSpec("barnabas-journal"))
	var got []string
	for _, x := range created {
		got = append(got, x.Name+": "+errorText(x.Err))
	}
	want := []string{
		"once: ", "barnabas-journal: The topic name barnabas-journal is reserved.", "twice: Duplicate topic name.",
		"__cluster_metadata: Creation of internal topic __cluster_metadata is prohibited.",
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	if err := c.create(topicSpec("once"))[0].Err; !errors.Is(err, ErrTopicExists) || err.Error() != "Topic 'once' already exists." {
		t.Error(err)
	}
}

// Invalid counts and assignments are rejected, with Kafka's order of checks.
func TestInvalidTopicsAreRejected(t *testing.T) {
	c := newCluster(t, 1, 2)
	f := func(what string, s TopicSpec, want error) {
		t.Helper()
		s.Name = "x"
		if err := c.create(s)[0].Err; !errors.Is(err, want) || (err == nil) != (want == nil) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	assigned := func(parts ...ReplicaAssignment) TopicSpec {
		return TopicSpec{Partitions: -1, Replication: -1, Assignment: parts}
	}
	on := func(p int32, nodes ...model.NodeID) ReplicaAssignment { return ReplicaAssignment{p, nodes} }
	f("no partitions", TopicSpec{Partitions: 0, Replication: 1}, ErrInvalidPartitions)
	f("negative partition count", TopicSpec{Partitions: -2, Replication: 1}, ErrInvalidPartitions)
	f("no replicas", TopicSpec{Partitions: 1, Replication: 0}, ErrInvalidReplication)
	f("more replicas than brokers", TopicSpec{Partitions: 1, Replication: 3}, ErrInvalidReplication)
	f("assignment and replicas", TopicSpec{Partitions: -1, Replication: 1, Assignment: []ReplicaAssignment{on(0, 1)}}, ErrInvalidRequest)
	f("assignment and partitions", TopicSpec{Partitions: 1, Replication: -1, Assignment: []ReplicaAssignment{on(0, 1)}}, ErrInvalidRequest)
	f("a gap", assigned(on(0, 1), on(2, 1)), ErrInvalidAssignment)
	f("below zero", assigned(on(-1, 1)), ErrInvalidAssignment)
	f("twice", assigned(on(0, 1), on(0, 2)), ErrInvalidAssignment)
	f("an unknown broker", assigned(on(0, 9)), ErrInvalidAssignment)
	f("a broker twice", assigned(on(0, 1, 1)), ErrInvalidAssignment)
	f("no broker", assigned(on(0)), ErrInvalidAssignment)
	f("unequal", assigned(on(0, 1), on(1, 1, 2)), ErrInvalidAssignment)
	var invalid *config.InvalidError
	if err := c.create(TopicSpec{Name: "x", Configs: []config.Override{{Name: "nobody.knows", Value: new("1")}}})[0].Err; !errors.As(err, &invalid) {
		t.Errorf("configs should be validated before counts: %v", err)
	}
	if _, _, err := c.rules.CreateTopics(c.tracker.Image(), []TopicSpec{{Name: "a", Partitions: 6000}, {Name: "b", Partitions: 6000}}); !errors.Is(err, ErrPolicy) {
		t.Errorf("12,000 partitions: %v", err)
	}
}

// A created topic is in the image as requested, with evenly spread leaders and the brokers' directories.
func TestCreatedTopicHasExpectedAssignment(t *testing.T) {
	c := newCluster(t, 1, 2, 3)
	f := func(name string, s TopicSpec, want ...[]model.NodeID) {
		t.Helper()
		s.Name = name
		x := c.create(s)[0]
		if x.Err != nil {
			t.Errorf("%s: %v", name, x.Err)
			return
		}
		topic := c.tracker.Image().Topic(name)
		var got [][]model.NodeID
		for _, p := range topic.Partitions {
			got = append(got, p.Replicas)
			if p.Leader != p.Replicas[0] || !cmp.Equal(p.ISR, p.Replicas) || p.LeaderEpoch != 0 {
				t.Errorf("%s: %+v", name, p)
			}
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s: %s", name, d)
		}
		if x.ID != topic.ID || int(x.Partitions) != len(want) || int(x.Replication) != len(want[0]) {
			t.Errorf("%s: result %+v", name, x)
		}
	}
	f("spread", TopicSpec{Partitions: -1, Replication: 2}, []model.NodeID{1, 2}, []model.NodeID{2, 3}, []model.NodeID{3, 1})
	f("own", TopicSpec{Partitions: -1, Replication: -1, Assignment: []ReplicaAssignment{{1, []model.NodeID{2}}, {0, []model.NodeID{3}}}}, []model.NodeID{3}, []model.NodeID{2})
}

// A new cluster has the expected features, and dynamic configs override static ones until they are deleted.
func TestNewClusterHasFeaturesAndDynamicConfigs(t *testing.T) {
	c := newCluster(t, 1)
	image := c.tracker.Image()
	if got := image.Feature(metadata.MetadataVersion); got != Level {
		t.Errorf("metadata.version %d", got)
	}
	if err := CheckLevel(image); err != nil {
		t.Error(err)
	}
	f := func(what string, r metadata.Resource, value *string, wantMinISR int, wantSource config.Source) {
		t.Helper()
		if r.Type != 0 {
			c.apply([]metadata.Record{{Message: metadata.ConfigRecord(r, "min.insync.replicas", value)}})
		}
		own, all := Dynamic(c.tracker.Image(), 1)
		b := Effective(c.rules.Config, own, all)
		for _, e := range config.DescribeBroker(b) {
			if e.Name == "min.insync.replicas" && e.Source != wantSource {
				t.Errorf("%s: source %d, want %d", what, e.Source, wantSource)
			}
		}
		if b.Topic.MinISR != wantMinISR {
			t.Errorf("%s: %d, want %d", what, b.Topic.MinISR, wantMinISR)
		}
	}
	own := metadata.Resource{Type: metadata.ResourceBroker, Name: "1"}
	f("formatted", metadata.Resource{}, nil, 1, config.DynamicDefaultBroker)
	f("cluster-wide", allBrokers, new("2"), 2, config.DynamicDefaultBroker)
	f("per-broker", own, new("3"), 3, config.DynamicBroker)
	f("an unparsable value is ignored", own, new("x"), 2, config.DynamicDefaultBroker)
	f("gone", own, nil, 2, config.DynamicDefaultBroker)
	f("cluster-wide value deleted", allBrokers, nil, 1, config.Default)
}

func TestNewerMetadataVersionIsRejected(t *testing.T) {
	c := newCluster(t, 1)
	c.apply([]metadata.Record{{Message: metadata.FeatureRecord(metadata.MetadataVersion, Level+1)}})
	if err := CheckLevel(c.tracker.Image()); err == nil {
		t.Error("a newer metadata.version was accepted")
	}
}

// Producer id blocks do not overlap, whichever broker allocates them.
func TestProducerIDs(t *testing.T) {
	c := newCluster(t, 1, 2)
	end := model.ProducerID(0)
	for i := range 5 {
		records, first, last := c.rules.ProducerIDs(c.tracker.Image(), model.NodeID(1+i%2))
		if first != end || last != first+producerIDBlock {
			t.Errorf("block [%d, %d) after %d", first, last, end)
		}
		end = last
		c.apply(records)
	}
}

// A restarted broker is re-elected only where it has the only replica. Deleting a deleted topic changes nothing.
func TestRestartReelectsSoleReplicasAndDeleteIsIdempotent(t *testing.T) {
	c := newCluster(t, 1, 2)
	c.create(TopicSpec{Name: "alone", Partitions: 2, Replication: 1}, TopicSpec{Name: "shared", Partitions: 1, Replication: 2})
	c.apply(Restart(c.tracker.Image(), 1, []model.UUID{{7}}))
	f := func(topic string, partition int, want model.Epoch) {
		t.Helper()
		if got := c.tracker.Image().Topic(topic).Partitions[partition].LeaderEpoch; got != want {
			t.Errorf("%s-%d: epoch %d, want %d", topic, partition, got, want)
		}
	}
	f("alone", 0, 1) // This partition is on broker 1.
	f("alone", 1, 0) // This partition is on broker 2.
	f("shared", 0, 0)

	ids := []model.TopicID{c.tracker.Image().Topic("alone").ID, {9}}
	records, errs := c.rules.DeleteTopics(c.tracker.Image(), ids)
	c.apply(records)
	if c.tracker.Image().Topic("alone") != nil || errs[0] != nil || !errors.Is(errs[1], ErrUnknownTopicID) {
		t.Errorf("DeleteTopics: %v", errs)
	}
	if records, errs = c.rules.DeleteTopics(c.tracker.Image(), ids); len(records) != 0 || !errors.Is(errs[0], ErrUnknownTopicID) {
		t.Errorf("deleted again with %d records: %v", len(records), errs)
	}
}

// The mutation quota is charged once per topic to be created or deleted. A topic that is rejected for another reason
// is not charged, and one that exceeds the quota is not changed.
func TestMutationQuotaIsCharged(t *testing.T) {
	c := newCluster(t, 1)
	var charged []int
	tooMuch := errors.New("too much")
	c.rules.ChargeQuota = func(n int) error {
		charged = append(charged, n)
		if n > 5 {
			return tooMuch
		}
		return nil
	}
	image := c.tracker.Image()
	records, created, err := c.rules.CreateTopics(image, []TopicSpec{
		{Name: "three", Partitions: 3, Replication: 1},
		{Name: "many", Partitions: 6, Replication: 1},
		{Name: "bad name", Partitions: 1, Replication: 1},
		{Name: "two", Assignment: []ReplicaAssignment{{0, []model.NodeID{1}}, {1, []model.NodeID{1}}}, Partitions: -1, Replication: -1},
	})
	if err != nil || !slices.Equal(charged, []int{3, 6, 2}) || created[1].Err != tooMuch || created[0].Err != nil {
		t.Errorf("%v, charged %v: %+v", err, charged, created)
	}
	c.apply(records)
	charged = nil
	records, errs, err := c.rules.CreatePartitions(c.tracker.Image(), []PartitionIncrease{{Topic: "three", Count: 4}, {Topic: "two", Count: 8}, {Topic: "two", Count: 1}})
	if err != nil || !slices.Equal(charged, []int{1, 6}) || errs[0] != nil || errs[1] != tooMuch || len(records) != 1 {
		t.Errorf("%v, charged %v: %v", err, charged, errs)
	}
	ids := []model.TopicID{c.tracker.Image().Topic("three").ID, c.tracker.Image().Topic("two").ID}
	c.rules.ChargeQuota = func(n int) error {
		if n == 3 {
			return tooMuch
		}
		return nil
	}
	records, errs = c.rules.DeleteTopics(c.tracker.Image(), ids)
	if len(records) != 1 || errs[0] != tooMuch || errs[1] != nil {
		t.Errorf("%d records, %v", len(records), errs)
	}
}
