package undo

import (
	"cmp"
	"context"
	"strconv"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/ops/consequences"
	"github.com/barnabas-log/barnabas/internal/ops/dynconfig"
)

// settings are the dynamic settings of a resource. They change together, because one can be invalid without another.
type settings struct {
	*planner
	of     dynconfig.Resource
	change *netChange
}

func newSettings(p *planner, c *netChange) *settings {
	s := &settings{planner: p, of: dynconfig.Resource{Name: c.newest.Name}, change: c}
	for _, kind := range dynconfig.Kinds() {
		if kind.Word == c.newest.Type {
			s.of.Kind = kind
		}
	}
	return s
}

// asInHistory spells a value as the entries do. They have what a client sent, whereas a broker describes what it has parsed.
func (s *settings) asInHistory(name, value string) *string {
	key, isKnown := config.LookupBrokerKey(name)
	if s.of.Kind == dynconfig.Topic {
		key, isKnown = config.LookupTopicKey(name)
	}
	for _, recorded := range []*string{s.change.before[name], s.change.after[name]} {
		if recorded != nil && (*recorded == history.Hidden || isKnown && key.Canonical(*recorded) == key.Canonical(value)) {
			return recorded
		}
	}
	return &value
}

func (s *settings) read(ctx context.Context) (values, error) {
	all, err := dynconfig.Describe(ctx, s.Admin, s.of, dynconfig.DescribeOptions{})
	now := values{}
	for _, x := range all {
		if s.of.Overrides(x) {
			now[x.Key] = s.asInHistory(x.Key, *cmp.Or(x.Value, new(history.Hidden)))
		}
	}
	return now, err
}

func (s *settings) write(ctx context.Context, to values, isDryRun bool) error {
	a := &dynconfig.Alteration{DryRun: isDryRun}
	for key, value := range to {
		if value == nil {
			a.Unset = append(a.Unset, key)
		} else {
			a.Set = append(a.Set, dynconfig.Pair{Key: key, Value: *value})
		}
	}
	if isDryRun { // The old value can be the dangerous one, such as a shorter retention.
		live := consequences.Cluster{Admin: s.Admin}
		s.Warnings = append(s.Warnings, live.Assess(ctx, consequences.Settings{Resource: s.of, Alteration: a}).All()...)
	}
	return dynconfig.Alter(ctx, s.Admin, s.of, a)
}

// quota is the limits of one entity.
type quota struct {
	admin  *admin.Client
	entity admin.Entity
}

func (q *quota) read(ctx context.Context) (values, error) {
	limits, err := q.admin.QuotasOf(ctx, q.entity)
	now := values{}
	for key, limit := range limits {
		now[key] = new(strconv.FormatFloat(limit, 'f', -1, 64))
	}
	return now, err
}

func (q *quota) write(ctx context.Context, to values, isDryRun bool) (err error) {
	limits, unset := map[string]float64{}, []string{}
	for key, value := range to {
		if value == nil {
			unset = append(unset, key)
		} else if limits[key], err = strconv.ParseFloat(*value, 64); err != nil {
			return err
		}
	}
	if isDryRun {
		return q.admin.CheckQuotas(ctx, q.entity, limits, unset...)
	}
	if len(limits) > 0 {
		err = q.admin.SetQuotas(ctx, q.entity, limits)
	}
	if err == nil && len(unset) > 0 {
		err = q.admin.UnsetQuotas(ctx, q.entity, unset...)
	}
	return err
}
