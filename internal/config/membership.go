package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Overridable is a broker's default for a group config, with the bounds for a group's own value.
type Overridable struct{ Default, Min, Max time.Duration }

// Membership holds the settings that share groups and streams groups have in common.
type Membership struct {
	SessionTimeout, HeartbeatInterval Overridable
	AssignmentInterval                Overridable // The minimum time between two assignments.
	MaxSize                           int
}

// ShareMembership holds the group coordinator's settings for share groups (KIP-932).
type ShareMembership struct {
	Membership
	MaxRetryInterval time.Duration // group.share.initialize.retry.interval.ms
}

// StreamsMembership holds the settings of streams groups (KIP-1071).
type StreamsMembership struct {
	Membership
	InitialDelay                              time.Duration // group.streams.initial.rebalance.delay.ms
	TaskOffsetInterval, MinTaskOffsetInterval time.Duration
	StandbyReplicas, MaxStandbyReplicas       int64
	AcceptableRecoveryLag                     int64
	RackAwareTags                             []string // group.streams.rack.aware.assignment.tags
}

// membership reads the settings with a prefix such as "group.share.".
func (b *Broker) membership(prefix string) Membership {
	overridable := func(name string) Overridable {
		return Overridable{b.millis(prefix + name), b.millis(prefix + "min." + name), b.millis(prefix + "max." + name)}
	}
	return Membership{
		SessionTimeout: overridable("session.timeout.ms"), HeartbeatInterval: overridable("heartbeat.interval.ms"),
		AssignmentInterval: overridable("assignment.interval.ms"), MaxSize: int(b.int(prefix + "max.size")),
	}
}

func (b *Broker) shareMembership() ShareMembership {
	return ShareMembership{b.membership("group.share."), b.millis("group.share.initialize.retry.interval.ms")}
}

func (b *Broker) streamsMembership() StreamsMembership {
	tags, _ := b.value("group.streams.rack.aware.assignment.tags")
	return StreamsMembership{
		Membership: b.membership("group.streams."), InitialDelay: b.millis("group.streams.initial.rebalance.delay.ms"),
		TaskOffsetInterval: b.millis("group.streams.task.offset.interval.ms"), MinTaskOffsetInterval: b.millis("group.streams.min.task.offset.interval.ms"),
		StandbyReplicas: b.int("group.streams.num.standby.replicas"), MaxStandbyReplicas: b.int("group.streams.max.standby.replicas"),
		AcceptableRecoveryLag: b.int("group.streams.acceptable.recovery.lag"), RackAwareTags: tags.list,
	}
}

// assignorWarnings names the assignors of share groups and streams groups that are Java plugins.
func (b *Broker) assignorWarnings() (warnings []string) {
	const classes = "org.apache.kafka.coordinator.group."
	for _, s := range []struct{ key, name, class string }{
		{"group.share.assignors", "simple", classes + "assignor.SimpleAssignor"},
		{"group.streams.assignors", "sticky", classes + "streams.assignor.StickyTaskAssignor"},
	} {
		v, _ := b.value(s.key)
		plugins := slices.DeleteFunc(slices.Clone(v.list), func(name string) bool { return name == s.name || name == s.class })
		if len(plugins) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s: only %s is supported, not %s", s.key, s.name, strings.Join(plugins, ", ")))
		}
	}
	return warnings
}

// ParseList parses the value of a setting of type [List].
func ParseList(text string) []string { return splitList(javaTrim(text)) }

// ParseLong parses the stored value of a setting of type [Int] or [Long].
func ParseLong(text string) (int64, error) { return strconv.ParseInt(javaTrim(text), 10, 64) }
