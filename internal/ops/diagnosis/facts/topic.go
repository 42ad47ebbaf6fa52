package facts

import (
	"context"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/notes"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/private/evidence"
	"github.com/barnabas-log/barnabas/internal/private/finding"
	"github.com/barnabas-log/barnabas/model"
)

// Topics diagnoses the partitions that the topics list.
func Topics(ctx context.Context, a *admin.Client, topics ...cluster.Topic) map[string][]finding.Finding {
	return examiner{a: a}.topics(ctx, topics)
}

// topics diagnoses the partitions of topics that have a leader. Internal topics get no notes, because they belong to no application.
func (e examiner) topics(ctx context.Context, topics []cluster.Topic) map[string][]finding.Finding {
	topics = slices.DeleteFunc(slices.Clone(topics), func(t cluster.Topic) bool { return t.Internal })
	if len(topics) == 0 {
		return nil
	}

	settings := settingsOf(ctx, e.a, topics)
	var probes []evidence.Probe
	for _, t := range topics {
		probes = append(probes, settings.probesOf(t)...)
	}
	found := e.examineLogs(ctx, probes, settings.listLogs)

	all := map[string][]finding.Finding{}
	for _, t := range topics {
		facts, asked := notes.Topic{Settings: settings[t.Name], IsAfterTest: e.isAfterTest}, settings.probesOf(t)
		for _, probe := range asked {
			if l := found[probe]; l != nil {
				facts.Logs = append(facts.Logs, l)
			}
		}
		all[t.Name] = append(notes.OfTopic(facts), uncheckedPartitions(len(asked)-len(facts.Logs))...)
	}
	return all
}

// topicSettings has the settings of each topic for which the user may describe them.
type topicSettings map[string]snapshot.Settings

// probesOf asks for the oldest records only if a note needs them, because they are seldom in the page cache.
func (s topicSettings) probesOf(t cluster.Topic) (probes []evidence.Probe) {
	from := model.NoOffset
	if (&notes.Topic{Settings: s[t.Name]}).DeletesByTime() {
		from = 0
	}
	for _, p := range t.Partitions {
		if p.Leader != model.NoNode {
			probes = append(probes, probeOf(model.Partition{Topic: t.Name, Index: p.Index}, from))
		}
	}
	return probes
}

// listLogs is a [fallback] that also finds the oldest records, unless Kafka would have to read them from remote storage.
func (s topicSettings) listLogs(ctx context.Context, a *admin.Client, leader model.NodeID, probes []evidence.Probe) logs {
	found := listLogs(ctx, a, leader, probes)
	var wanted []model.Partition
	for probe, l := range found {
		if probe.Offset != model.NoOffset && !config.IsTiered(s[probe.Topic]) {
			wanted = append(wanted, l.Partition)
		}
	}

	oldest := oldestRecords(ctx, a, leader, wanted)
	for _, l := range found {
		l.Next = oldest[l.Partition]
	}
	return found
}

func settingsOf(ctx context.Context, a *admin.Client, topics []cluster.Topic) topicSettings {
	keys := append(notes.TopicSettings(), "remote.storage.enable")
	found, _ := snapshot.TopicSettings(ctx, snapshot.Prompt(a).Cluster(), lookup.NamesOf(topics), func(string) []string { return keys }) // The notes do without.
	return found
}
