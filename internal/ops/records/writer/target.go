package writer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/wire"
)

// autoCreationTimeout is how long a broker may report an unknown topic while it creates that. Without auto-creation it would do so forever.
const autoCreationTimeout = 5 * time.Second

// target is the topic that gets the records.
type target struct {
	cluster.Topic
	clusterID string
	// isNew says that the topic was missing at first. exists says that it is there now.
	isNew, exists bool
	// partitions is 0 while the count of a missing topic is unknown.
	partitions int32
	// plan describes a missing topic. It is nil if the broker is to create that, as it would for any producer.
	plan *admin.NewTopic
	// rights and settings are unknown until a record needs them.
	rights   rights
	settings map[string]string
	// isRelevant says that some record has depended on the topic's partitions or retention.
	isRelevant bool
}

// Target returns the topic, and the id of its cluster. A topic that does not exist yet has only its name.
func (w *Writer) Target() (cluster.Topic, string) { return w.target.Topic, w.target.clusterID }

// MayWrite is false only if the cluster says that the user may not write to the topic, which must exist.
func (w *Writer) MayWrite(ctx context.Context) bool {
	w.TargetSettings(ctx)
	return !w.target.rights.lacks(admin.ACLOperationWrite)
}

func (w *Writer) findTarget(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	t := &w.target
	w.readOriginSettings(ctx)
	if w.Declared != nil {
		plan := *w.Declared
		plan.Config = map[string]string{}
		maps.Copy(plan.Config, w.Declared.Config)
		t.Name, t.isNew, t.plan, t.partitions = w.Topic, true, &plan, max(plan.Partitions, 0)
		return nil
	}

	t.Topic, t.clusterID, err = DescribeTopic(ctx, admin.New(w.Cluster), w.Topic)
	switch {
	case err == nil:
		return w.adopt(t.Topic)
	case !w.Creates || !errors.Is(err, wire.UnknownTopicOrPartition):
		return err
	}
	t.Name, t.isNew = w.Topic, true
	if w.facts.Origin != nil || w.survey.partitions > 0 {
		t.partitions = w.partitionsOfNewTopic()
		t.plan = &admin.NewTopic{Name: w.Topic, Partitions: t.partitions, Config: map[string]string{}}
		w.planOverrides(ctx, t.plan)
	}
	return nil
}

// adopt takes a topic that exists.
func (w *Writer) adopt(t cluster.Topic) error {
	w.target.Topic, w.target.exists, w.target.partitions = t, true, int32(len(t.Partitions))
	w.target.settings, w.rules = nil, nil
	if w.Partition != nil && *w.Partition >= w.target.partitions {
		return fmt.Errorf("topic %s has no partition %d", w.Topic, *w.Partition)
	}
	return nil
}

// partitionsOfNewTopic returns how many partitions a topic needs to keep those of the source, or 0.
func (w *Writer) partitionsOfNewTopic() int32 {
	switch s := w.survey; {
	case w.facts.Origin != nil:
		return w.facts.Origin.Partitions
	case w.Partition != nil && s.partitions > 0:
		return max(s.partitions, *w.Partition+1)
	case w.Partition != nil:
		return 0
	case w.KeepPartitions, w.RegistersSchemas:
		return max(s.partitions, s.highestPartition+1)
	default:
		return s.partitions
	}
}

// Create creates a missing target. It is the last step of [Writer.Prepare], and checks the preview again if the topic is not as planned.
func (w *Writer) Create(ctx context.Context) error {
	t := &w.target
	planned, plannedPartitions := w.rules, t.partitions
	if !t.exists {
		if err := w.createTarget(ctx); err != nil {
			return err
		}
	}
	if w.facts.Origin != nil {
		w.compareWithOrigin(ctx)
	}
	if planned == nil || planned == w.rules {
		return nil
	}

	actual := w.currentRules(ctx)
	isRelevant := t.isRelevant || w.survey.records > 0
	if actual.limits != planned.limits || isRelevant && (t.partitions != plannedPartitions || actual.expiry.retention != planned.expiry.retention) {
		return w.Check(ctx)
	}
	return nil
}

func (w *Writer) createTarget(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	plan := w.target.plan
	switch {
	case w.DryRun && plan != nil:
		w.note("would create topic %s: %s", w.Topic, w.describePlan())
		return nil
	case w.DryRun:
		return nil
	}

	create := w.createAsPlanned
	if plan == nil {
		create = w.createAsProducer
	}
	t, err := create(ctx)
	if err != nil {
		return err
	}
	w.Cluster.Forget(w.Topic)
	if err := w.adopt(t); err != nil {
		return err
	}
	w.settleMinISR(ctx)

	switch {
	case w.Declared != nil, w.origin.overrides != nil, !w.target.isNew:
	case w.facts.Origin != nil:
		w.warn("the settings of %s cannot be read, so %s gets the default retention and cleanup policy", w.facts.Origin.Topic, w.Topic)
	case w.survey.isSaved:
		w.warn(`topic %s is new, and has %s and default settings: if the saved topic had others, `+
			`"barnabas export --topic" and "barnabas apply" restore them`, w.Topic, phrase.Count(len(t.Partitions), "partition"))
	}
	return nil
}

func (w *Writer) describePlan() string {
	plan := w.target.plan
	details := phrase.Count(int(plan.Partitions), "partition") + phrase.If(len(plan.Config) > 0, ", "+listSettings(plan.Config))
	return details + phrase.If(w.DryRun && len(w.Deferred) > 0, ", and later "+listSettings(w.Deferred))
}

// CheckCreation is for a dry run. It fails if the cluster would not create the target as planned.
func (w *Writer) CheckCreation(ctx context.Context) error {
	if w.target.exists || w.target.plan == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	return admin.New(w.Cluster).CheckTopics(ctx, *w.target.plan)
}

func (w *Writer) createAsPlanned(ctx context.Context) (cluster.Topic, error) {
	a := admin.New(w.Cluster)
	switch err := a.CreateTopics(ctx, *w.target.plan); {
	case err != nil && w.Declared != nil:
		return cluster.Topic{}, err
	case errors.Is(err, wire.TopicAlreadyExists): // Another client has created it meanwhile.
		w.target.isNew, w.target.plan, w.Deferred = false, nil, nil
	case err != nil:
		return cluster.Topic{}, adminerr.First(err)
	case w.facts.Origin != nil || w.origin.overrides != nil:
		w.note("created topic %s: %s", w.Topic, w.describePlan())
	}
	return AwaitTopic(ctx, a, w.Topic, 1)
}

// createAsProducer leaves it to the broker's auto.create.topics.enable. It adds the partitions that the records name, if the user may.
func (w *Writer) createAsProducer(ctx context.Context) (t cluster.Topic, err error) {
	creating, cancel := context.WithTimeout(ctx, autoCreationTimeout)
	defer cancel()
	err = cluster.Retry(creating, func() (err error) {
		if t, err = w.Cluster.CreateTopic(ctx, w.Topic); err == nil && len(t.Partitions) == 0 {
			err = fmt.Errorf("topic %s has no partitions: %w", w.Topic, wire.LeaderNotAvailable)
		}
		return err
	})
	a, wanted := admin.New(w.Cluster), w.partitionsOfNewTopic()
	if err == nil && len(t.Partitions) < int(wanted) && a.AddPartitions(ctx, w.Topic, wanted) == nil {
		return AwaitTopic(ctx, a, w.Topic, wanted)
	}
	return t, err
}

// TargetSettings returns the settings that the topic has, or will have, as far as the user may read them. A check whose setting is unknown is left to the broker.
func (w *Writer) TargetSettings(ctx context.Context) map[string]string {
	t := &w.target
	if t.settings != nil {
		return t.settings
	}
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	a := admin.New(w.Cluster).Once()
	if w.facts.Form == Text { // A silent broker must not hold up a line that another one could take.
		a = snapshot.Prompt(a)
	}

	t.settings = map[string]string{}
	if !t.exists {
		t.settings = w.defaultSettings(ctx)
	}
	if t.plan != nil { // A broker may not know the settings of a new topic yet.
		maps.Copy(t.settings, t.plan.Config)
	}
	if t.exists {
		if t.rights = rightsOn(ctx, w.Cluster, w.Topic); !t.rights.lacks(admin.ACLOperationDescribeConfigs) {
			described, _ := dynconfig.Describe(ctx, a, dynconfig.OfTopic(w.Topic), dynconfig.DescribeOptions{})
			maps.Copy(t.settings, dynconfig.Values(described))
		}
	}
	return t.settings
}

// defaultSettings returns what a new topic inherits from the broker, as far as it is checked.
func (w *Writer) defaultSettings(ctx context.Context) map[string]string {
	var broker map[string]string
	if nodes, _ := w.Cluster.Nodes(ctx); len(nodes) > 0 {
		broker = dynconfig.BrokerValues(ctx, snapshot.Prompt(admin.New(w.Cluster)), nodes[0].ID)
	}
	names := []string{"max.message.bytes", "cleanup.policy", "message.timestamp.type", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms"}
	settings := map[string]string{}
	if w.target.plan != nil { // Otherwise its retention can be changed only once it exists.
		settings["retention.ms"] = defaultRetention()
		names = append(names, "retention.ms")
	}
	for _, name := range names {
		if value, isKnown := lookup.InheritedSetting(name, broker); isKnown {
			settings[name] = value
		}
	}
	return settings
}
