package writer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/wire"
)

// Overrides returns what makes a new topic behave like this one. Besides the topic's own settings, those are the inherited ones
// without which it would reject or delete the records. Kafka reports a retention from log.retention.hours as a default, so the value decides.
func Overrides(settings []dynconfig.Setting) map[string]string {
	overrides := map[string]string{}
	for _, s := range settings {
		if s.Value == nil {
			continue
		}
		key, _ := config.LookupTopicKey(s.Key)
		isEssential := s.Key == "cleanup.policy" || s.Key == "max.message.bytes" || s.Key == "retention.ms"
		if s.Source == dynconfig.Topic.Word || isEssential && (s.Source != dynconfig.SourceDefault || *s.Value != key.Default) {
			overrides[s.Key] = *s.Value
		}
	}
	return overrides
}

// originSettings describe the topic that the records come from. Both maps are nil if that is unknown.
type originSettings struct {
	overrides map[string]string
	// values also has the settings that the topic inherits.
	values map[string]string
}

func (w *Writer) readOriginSettings(ctx context.Context) {
	switch origin := w.facts.Origin; {
	case origin != nil:
		if settings := SettingsOf(ctx, origin.Cluster, origin.Topic); len(settings) > 0 {
			w.origin = originSettings{Overrides(settings), dynconfig.Values(settings)}
		}
	case w.survey.settings != nil && w.Declared == nil:
		w.origin = originSettings{w.survey.settings, map[string]string{"retention.ms": defaultRetention()}}
		maps.Copy(w.origin.values, w.survey.settings)
	}
}

func defaultRetention() string {
	key, _ := config.LookupTopicKey("retention.ms")
	return key.Default
}

// belongsToOrigin reports whether a setting names the origin's replicas, producers or groups, which mean nothing for another topic.
func belongsToOrigin(name string) bool {
	return strings.HasSuffix(name, ".throttled.replicas") || strings.HasSuffix(name, ".groups") || name == "dafka.producers" ||
		name == config.UntilReadKey
}

// isDeferred reports whether a setting could reject or change records that the origin has accepted earlier. min.insync.replicas does
// that if the new topic has fewer replicas, which is known only once it exists.
func isDeferred(name, value string) bool {
	switch name {
	case "message.timestamp.before.max.ms", "message.timestamp.difference.max.ms", "key.schema.validation", "value.schema.validation", dynconfig.MinISRKey:
		return true
	case "max.message.bytes": // The origin's batches may have been compressed.
		key, _ := config.LookupTopicKey(name)
		limit, _ := strconv.Atoi(value)
		usual, _ := strconv.Atoi(key.Default)
		return limit < usual
	}
	return name == "message.timestamp.type" && value == "LogAppendTime"
}

// planOverrides divides the origin's overrides among the new topic, [Writer.Deferred], and a warning.
func (w *Writer) planOverrides(ctx context.Context, want *admin.NewTopic) {
	w.Deferred = map[string]string{}
	left := map[string]string{}
	for name, value := range w.origin.overrides {
		switch {
		case belongsToOrigin(name):
			left[name] = value
		case isDeferred(name, value):
			w.Deferred[name] = value
		default:
			want.Config[name] = value
		}
	}
	if len(left) > 0 {
		w.warn("%s does not get %s, which only the source has a use for", w.Topic, listSettings(left))
	}
	w.dropRejected(ctx, want)
}

// dropRejected removes the overrides that the target's cluster does not accept, such as tiering without a bucket. The creation reports
// any other error.
func (w *Writer) dropRejected(ctx context.Context, want *admin.NewTopic) {
	rejection := func() error {
		err := admin.New(w.Cluster).Once().CheckTopics(ctx, *want)
		if errors.Is(err, wire.InvalidConfig) || errors.Is(err, wire.PolicyViolation) {
			return adminerr.First(err)
		}
		return nil
	}
	if len(want.Config) == 0 || rejection() == nil {
		return
	}
	all := want.Config
	want.Config = map[string]string{}
	if rejection() != nil {
		want.Config = all
		return
	}

	// One setting may depend on another, as local.retention.ms does on retention.ms, so the rejected ones get a second try.
	reasons := map[string]error{}
	for range 2 {
		for _, name := range slices.Sorted(maps.Keys(all)) {
			want.Config[name] = all[name]
			if reasons[name] = rejection(); reasons[name] != nil {
				delete(want.Config, name)
			} else {
				delete(all, name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		w.warn("%s does not get %s=%s: %v", w.Topic, name, all[name], reasons[name])
	}
}

// settleMinISR applies the origin's min.insync.replicas to a topic that has just been created, if that has enough replicas.
func (w *Writer) settleMinISR(ctx context.Context) {
	value, isWanted := w.Deferred[dynconfig.MinISRKey]
	if !isWanted {
		return
	}
	delete(w.Deferred, dynconfig.MinISRKey)
	wanted, _ := strconv.Atoi(value) // The broker rejects anything else.
	switch replicas := len(w.target.Partitions[0].Replicas); {
	case wanted > replicas:
		w.warn("%s does not get %s=%s, because it has only %s", w.Topic, dynconfig.MinISRKey, value, phrase.Count(replicas, "replica"))
	case w.TargetSettings(ctx)[dynconfig.MinISRKey] != value:
		w.setOverrides(ctx, map[string]string{dynconfig.MinISRKey: value})
	}
}

// Finish gives a new topic its deferred overrides if all records are stored, and otherwise names them.
func (w *Writer) Finish(ctx context.Context, isComplete bool) {
	switch {
	case len(w.Deferred) == 0 || w.DryRun || !w.target.exists:
	case isComplete:
		w.setOverrides(ctx, w.Deferred)
	default:
		w.warn("%s does not have %s yet, which it should get after its last record", w.Topic, listSettings(w.Deferred))
	}
}

func (w *Writer) setOverrides(ctx context.Context, overrides map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		if err := w.alter(ctx, name, overrides[name]); err != nil {
			w.warn("%s does not get %s=%s: %v", w.Topic, name, overrides[name], adminerr.First(err))
		} else {
			w.note("topic %s gets %s=%s", w.Topic, name, overrides[name])
		}
	}
}

func (w *Writer) alter(ctx context.Context, name, value string) error {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	changes := map[admin.Resource][]admin.Change{{Kind: admin.TopicResource, Name: w.Topic}: {{Name: name, Value: value}}}
	return admin.New(w.Cluster).IncrementalAlterConfigs(ctx, changes)
}

func listSettings(settings map[string]string) string {
	var items []string
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		items = append(items, phrase.Printable(name+"="+settings[name]))
	}
	return strings.Join(items, ", ")
}

// compareWithOrigin says what the target of a copy will not keep, although the origin does.
func (w *Writer) compareWithOrigin(ctx context.Context) {
	source, target := w.origin.values, w.TargetSettings(ctx)
	if target["message.timestamp.type"] == "LogAppendTime" && !w.NewTimestamps {
		w.warn("%s has message.timestamp.type=LogAppendTime, so the records lose their timestamps", w.Topic)
	}
	if source == nil {
		return
	}
	if from, to := keptFor(source), keptFor(target); to > 0 && (from == 0 || to < from) {
		w.warn("%s keeps records for %s, which is shorter than %s does", w.Topic, phrase.Duration(to), w.facts.Origin.Topic)
	}
	if isCompacted(target) && !isCompacted(source) {
		w.warn("%s is compacted, so it will keep only the last record of each key", w.Topic)
	}
}
