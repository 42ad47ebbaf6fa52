package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/units"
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
			return textIf(lowered, "deletes records older than "+formatMillis(ms))
		}},
		{"retention.bytes", "log.retention.bytes", "-1", func(before, after string) string {
			size, lowered := lowersLimit(before, after)
			return textIf(lowered, "deletes the oldest records of every partition that is larger than "+units.FormatBytes(float64(size)))
		}},
		{"cleanup.policy", "log.cleanup.policy", "delete", func(before, after string) string {
			adds := func(policy string) bool { return strings.Contains(after, policy) && !strings.Contains(before, policy) }
			if adds("compact") {
				return "deletes all but the latest record of each key"
			}
			return textIf(adds("delete"), "deletes records that exceed the retention limits, including the latest record of a key")
		}},
		{minISRKey, minISRKey, "1", func(before, after string) string {
			n, lowered := lowersLimit(before, after)
			return textIf(lowered, "acknowledges acks=all writes with only "+count(int(n), "in-sync replica"))
		}},
		{"unclean.leader.election.enable", "unclean.leader.election.enable", "false", func(before, after string) string {
			return textIf(strings.EqualFold(after, "true") && !strings.EqualFold(before, "true"),
				"lets an out-of-sync replica become leader, which loses acknowledged records")
		}},
		{"durability", "", "fsync", func(before, after string) string {
			return textIf(after == "os" && before != "os", "acknowledges records before they are synced to disk")
		}},
	}
}

func textIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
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
		return span(d)
	}
	return d.String()
}

// configEffects describes how a change of settings deletes records or weakens durability.
func configEffects(ctx context.Context, m *cluster.Map, r resource, a *alteration) (effects []string) {
	if r.configKind != kindTopic && r.configKind != kindBroker {
		return nil
	}
	for _, risky := range riskySettings() {
		key := risky.topicKey
		if r.configKind == kindBroker {
			key = risky.brokerKey
		}
		if key == "" || !a.changes(key) {
			continue
		}
		before, inherited := settingValues(ctx, m, r, key, risky.fallback)
		after := a.resultFor(key, before, inherited)
		if effect := risky.effect(before, after); effect != "" {
			effects = append(effects, fmt.Sprintf("changing %s of %s from %s to %s %s", key, r, shown(before), shown(after), effect))
		}
	}
	return append(effects, diskPercentEffects(ctx, m, r, a)...)
}

// settingValues returns the current value of a setting, and the value that applies once it is unset for r. It assumes the
// fallback if the broker cannot describe the setting, because a user may be allowed to alter settings but not to describe them.
func settingValues(ctx context.Context, m *cluster.Map, r resource, key, fallback string) (current, inherited string) {
	described := r
	if r.name == "" { // The cluster-wide defaults do not list what they inherit, but any broker does.
		if nodes, err := m.Nodes(ctx); err == nil && len(nodes) > 0 {
			described.name = strconv.Itoa(int(nodes[0].ID))
		}
	}
	list, err := describeConfig(ctx, m, described, describeOptions{keys: []string{key}, synonyms: true})
	if err != nil || len(list) == 0 {
		return fallback, fallback
	}
	var values, inheritedValues []string // In order of precedence.
	for _, s := range list[0].Synonyms {
		if s.Value == nil || described != r && s.Source == kindBroker.word {
			continue
		}
		value := inMillis(s.Key, *s.Value)
		values = append(values, value)
		if !r.own(setting{Source: s.Source}) {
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

// changes reports whether the alteration sets, appends to or unsets a key.
func (a *alteration) changes(key string) bool {
	return slices.Contains(a.unset, key) || slices.ContainsFunc(slices.Concat(a.set, a.add), func(p keyValue) bool { return p.key == key })
}

// resultFor returns the value of a key after the alteration.
func (a *alteration) resultFor(key, current, inherited string) string {
	if slices.Contains(a.unset, key) {
		return inherited
	}
	for _, p := range a.set {
		if p.key == key {
			current = p.value
		}
	}
	for _, p := range a.add {
		if p.key == key {
			current += "," + p.value
		}
	}
	return current
}
