package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/model"
)

// diskPercentEffects describes what a lower log.retention.disk.percent deletes, and on which brokers it does so at once.
func diskPercentEffects(ctx context.Context, m *cluster.Map, r resource, a *alteration) []string {
	if r.configKind != kindBroker || !a.changes(diskPercentKey) {
		return nil
	}
	before, inherited := settingValues(ctx, m, r, diskPercentKey, "-1")
	after := a.resultFor(diskPercentKey, before, inherited)
	limit, lowered := lowersLimit(before, after)
	if !lowered {
		return nil
	}
	effects := []string{fmt.Sprintf("changing %s of %s from %s to %s deletes the oldest records of all topics whenever a disk is more than %d%% full",
		diskPercentKey, r, shown(before), shown(after), limit)}
	var only *model.NodeID
	if id, err := strconv.ParseInt(r.name, 10, 32); err == nil {
		only = new(model.NodeID(id))
	}
	s := &statusRun{m: m, nodes: map[model.NodeID]*nodeStatus{}, sizes: map[string]*topicSize{}}
	status, err := s.gather(ctx, only)
	if err != nil {
		return append(effects, fmt.Sprintf("cannot tell how full the disks are now: %v", err))
	}
	for _, n := range status.Nodes {
		if only == nil && hasOwnDiskPercent(ctx, m, n.ID) {
			continue
		}
		for _, e := range n.Errors {
			effects = append(effects, fmt.Sprintf("cannot tell how full the disks of broker %d are now: %s", n.ID, e))
		}
		for _, d := range n.Directories {
			if effect := diskPercentEffect(d, limit); effect != "" {
				effects = append(effects, fmt.Sprintf("the disk of %s on broker %d %s", d.Path, n.ID, effect))
			}
		}
	}
	return effects
}

// hasOwnDiskPercent reports whether a broker overrides the cluster-wide default.
func hasOwnDiskPercent(ctx context.Context, m *cluster.Map, id model.NodeID) bool {
	r := resource{kindBroker, strconv.Itoa(int(id))}
	list, _ := describeConfig(ctx, m, r, describeOptions{keys: []string{diskPercentKey}}) // If in doubt, warn.
	return slices.ContainsFunc(list, r.own)
}

// diskPercentEffect describes what a limit deletes from a directory right away, or returns "".
func diskPercentEffect(d dirStatus, limit int64) string {
	used, known := d.used()
	if !known || used <= float64(limit) {
		return ""
	}
	excess := (used - float64(limit)) / 100 * float64(d.DiskBytes)
	if excess >= float64(d.Bytes) {
		return fmt.Sprintf("is %.0f%% full: this immediately deletes ALL records of every topic with cleanup.policy=delete (the directory holds %s), and new ones as they arrive",
			used, units.FormatBytes(float64(d.Bytes)))
	}
	return fmt.Sprintf("is %.0f%% full: this immediately deletes about %s of the %s of records there", used, units.FormatBytes(excess), units.FormatBytes(float64(d.Bytes)))
}
