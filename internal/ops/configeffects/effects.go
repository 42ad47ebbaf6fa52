// Package configeffects describes how a change of settings deletes records or weakens durability, so that the user can
// be asked first.
package configeffects

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/dynconfig"
)

// riskySetting is a setting whose change can delete records or weaken durability.
type riskySetting struct {
	topicKey, brokerKey string
	// fallback is Kafka's default, which applies if the broker describes no other value.
	fallback string
	// effect describes the harm of a change, or returns "" if there is none.
	effect func(before, after string) string
}

func riskySettings() []riskySetting {
	return []riskySetting{
		{"retention.ms", "log.retention.ms", "604800000", func(before, after string) string {
			ms, lowered := lowersLimit(before, after)
			return phrase.If(lowered, "deletes records older than "+formatMillis(ms))
		}},
		{"retention.bytes", "log.retention.bytes", "-1", func(before, after string) string {
			size, lowered := lowersLimit(before, after)
			return phrase.If(lowered, "deletes the oldest records of every partition that is larger than "+units.FormatBytes(float64(size)))
		}},
		{"cleanup.policy", "log.cleanup.policy", "delete", func(before, after string) string {
			adds := func(policy string) bool { return strings.Contains(after, policy) && !strings.Contains(before, policy) }
			if adds("compact") {
				return "deletes all but the latest record of each key"
			}
			return phrase.If(adds("delete"), "deletes records that exceed the retention limits, including the latest record of a key")
		}},
		{"min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", "0", func(before, after string) string {
			ms, lowered := lowersLimit(before, after)
			return phrase.If(lowered, "lets compaction delete overwritten records once they are older than "+formatMillis(ms))
		}},
		{"deletion.protection", "deletion.protection", "false", func(before, after string) string {
			return phrase.If(strings.EqualFold(before, "true") && !strings.EqualFold(after, "true"), "removes the protection against topic deletion")
		}},
		{dynconfig.MinISRKey, dynconfig.MinISRKey, "1", func(before, after string) string {
			n, lowered := lowersLimit(before, after)
			return phrase.If(lowered, "acknowledges acks=all writes with only "+phrase.Count(int(n), "in-sync replica"))
		}},
		{"unclean.leader.election.enable", "unclean.leader.election.enable", "false", func(before, after string) string {
			return phrase.If(strings.EqualFold(after, "true") && !strings.EqualFold(before, "true"),
				"lets an out-of-sync replica become leader, which loses acknowledged records")
		}},
		{"remote.storage.enable", "", "false", func(before, after string) string {
			return phrase.If(strings.EqualFold(before, "true") && !strings.EqualFold(after, "true"), "deletes the records that are only in remote storage")
		}},
		{"durability", "", "fsync", func(before, after string) string {
			return phrase.If(after == "os" && before != "os", "acknowledges records before they are synced to disk")
		}},
	}
}

// lowersLimit parses the new value of a limit and reports whether it is stricter than the old one. Negative means unlimited.
func lowersLimit(before, after string) (int64, bool) {
	old, err1 := strconv.ParseInt(strings.TrimSpace(before), 10, 64)
	limit, err2 := strconv.ParseInt(strings.TrimSpace(after), 10, 64)
	return limit, err1 == nil && err2 == nil && limit >= 0 && (old < 0 || limit < old)
}

func formatMillis(ms int64) string {
	const day = 24 * 60 * 60 * 1000
	if ms >= day && ms%day == 0 || ms > math.MaxInt64/int64(time.Millisecond) {
		return fmt.Sprintf("%dd", ms/day)
	}
	d := time.Duration(ms) * time.Millisecond
	if d > 0 && d%time.Minute == 0 {
		return phrase.Duration(d)
	}
	return d.String()
}

// Describe describes how a change of settings deletes records or weakens durability.
func Describe(ctx context.Context, client *admin.Client, r dynconfig.Resource, a *dynconfig.Alteration) (effects []string) {
	if r.Kind != dynconfig.Topic && r.Kind != dynconfig.Broker {
		return nil
	}
	for _, risky := range riskySettings() {
		key := risky.topicKey
		if r.Kind == dynconfig.Broker {
			key = risky.brokerKey
		}
		if key == "" || !a.Touches(key) {
			continue
		}
		before, inherited := settingValues(ctx, client, r, key, risky.fallback)
		after := a.ResultFor(key, before, inherited)
		if key == dynconfig.MinISRKey && r.Name == "" && before == "1" && slices.Contains(a.Set, dynconfig.Pair{Key: key, Value: "1"}) {
			effects = append(effects, "setting the cluster-wide "+key+" to 1 replaces the default of 2 for topics with three or more replicas")
		}
		if effect := risky.effect(before, after); effect != "" {
			effects = append(effects, fmt.Sprintf("changing %s of %s from %s to %s %s", key, r, phrase.Printable(before), phrase.Printable(after), effect))
		}
	}
	return append(effects, diskPercentEffects(ctx, client, r, a)...)
}

// settingValues returns the current value of a setting, and the value that applies once it is unset for r. It assumes the
// fallback if the broker cannot describe the setting, because a user may be allowed to alter settings but not to describe them.
func settingValues(ctx context.Context, client *admin.Client, r dynconfig.Resource, key, fallback string) (current, inherited string) {
	described := r
	if r.Name == "" { // Describing the cluster-wide defaults does not show inherited values, but describing any broker does.
		if nodes, err := client.Cluster().Nodes(ctx); err == nil && len(nodes) > 0 {
			described.Name = strconv.Itoa(int(nodes[0].ID))
		}
	}
	list, err := dynconfig.Describe(ctx, client, described, dynconfig.DescribeOptions{Keys: []string{key}, Synonyms: true})
	if err != nil || len(list) == 0 {
		return fallback, fallback
	}
	var values, inheritedValues []string // In order of precedence.
	for _, s := range list[0].Synonyms {
		if s.Value == nil || described != r && s.Source == dynconfig.Broker.Word {
			continue
		}
		value := inMillis(s.Key, *s.Value)
		values = append(values, value)
		if !r.Overrides(dynconfig.Setting{Source: s.Source}) {
			inheritedValues = append(inheritedValues, value)
		}
	}
	if list[0].Value != nil && described == r {
		values = []string{*list[0].Value}
	}
	return append(values, fallback)[0], append(inheritedValues, fallback)[0]
}

// inMillis converts the value of a synonym in hours or minutes, such as log.retention.hours. Other values are unchanged.
func inMillis(key, value string) string {
	n, err := strconv.ParseInt(value, 10, 32)
	switch {
	case err != nil || n < 0:
		return value
	case strings.HasSuffix(key, ".hours"):
		n *= time.Hour.Milliseconds()
	case strings.HasSuffix(key, ".minutes"):
		n *= time.Minute.Milliseconds()
	}
	return strconv.FormatInt(n, 10)
}
