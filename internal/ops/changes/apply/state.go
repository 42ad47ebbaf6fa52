package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/ops/records/writer"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Target is a cluster to read or change.
type Target struct {
	Name  string // What the user calls the cluster, or "".
	Admin *admin.Client
	// Registry is needed only for schemas.
	Registry *serde.Registry
	// Timeout limits the wait for the controller while the cluster is read. 0 is the default of package admin.
	Timeout time.Duration
	clock   writer.Clock
}

func (t Target) reassignments(ctx context.Context) (map[model.Partition]admin.Reassignment, error) {
	if t.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, t.Timeout)
		defer cancel()
	}
	return snapshot.AwaitReassignments(ctx, t.Admin)
}

// state is what a cluster has, in the sections that were read. A topic whose partitions differ in their replication
// factor has 0.
type state struct {
	File
	// hasNoAuthorizer means that the cluster cannot store ACLs.
	hasNoAuthorizer bool
	// allowsByDefault and deniesByDefault are the values of allow.everyone.if.no.acl.found. Neither is set if it is unknown.
	allowsByDefault, deniesByDefault bool
	caller                           callerRights
	registry                         registryState
	// topicDefaults has the settings that each topic inherits.
	topicDefaults map[string]map[string]admin.Setting
	// isResizing has the topics whose replication factor a reassignment has yet to reach.
	isResizing map[string]bool
	// raisesMinISR is the result of the function of that name. It is read only if it matters.
	raisesMinISR bool
	// ruledPartitions has the partitions of the topics to which topic rules apply. It is read only if there are rules.
	ruledPartitions map[string]int32
	// ruleViolations has, by pattern, the topics that violate a rule, and how.
	ruleViolations map[string][]string
	// chains is empty if the caller may not read them.
	chains []config.Chain
	// missing says what a cluster without a controller could not tell.
	missing incomplete.List
}

// isInternal reports whether a topic is known to belong to the cluster, or to a tool that operates it.
func isInternal(t cluster.Topic) bool {
	_, holdsState := metadata.LookupStateTopic(t.Name)
	isOurs := holdsState || strings.HasPrefix(t.Name, "__barnabas_")
	return t.Internal || isOurs || t.Name == "__remote_log_metadata" || mirror.VendorPrefix(t.Name) != ""
}

// mayBeInternal also goes by the convention that tools begin their topics' names with "_". Such a topic is never pruned: it may belong
// to an unknown tool, and the exports of earlier releases lack it even if it is a user's.
func mayBeInternal(t cluster.Topic) bool { return t.Internal || strings.HasPrefix(t.Name, "_") }

func isThrottle(key string) bool { return strings.HasSuffix(key, ".replication.throttled.replicas") }

// isFromDafka reports whether the broker has created a topic for Dafka producers. A file cannot create such a topic.
func isFromDafka(t Topic) bool {
	producers := t.Config[config.DafkaProducers]
	return producers != nil && *producers != ""
}

// mayBeFromBroker reports whether the broker writes a setting without being asked, so that a file need not list it. The
// controller sets the replication mode of a new topic that belongs to a chain.
func mayBeFromBroker(key, value string) bool {
	return key == config.DafkaProducers || key == "replication.mode" && value == "chain"
}

// readTopics reads the topics that wanted selects.
func (s *state) readTopics(ctx context.Context, target Target, wanted func(cluster.Topic) bool) error {
	a := target.Admin
	topics, err := a.Topics(ctx)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(topics, func(t cluster.Topic) bool { return !wanted(t) })
	// A partition that is moving has extra replicas. A user who may not list the moves plans a change that has no effect.
	moving, err := target.reassignments(ctx)
	switch {
	case errors.Is(err, wire.NotController) && ctx.Err() == nil:
		s.missing.Add("the latest changes, and the replication factor of topics that are being reassigned", err)
	case err != nil && !errors.Is(err, wire.ClusterAuthorizationFailed):
		return err
	}

	names := lookup.NamesOf(topics)
	settings, inherited, err := readSettings(ctx, a, dynconfig.Topic, admin.OfTopic, names)
	s.Topics, s.topicDefaults, s.isResizing = map[string]Topic{}, inherited, map[string]bool{}
	for _, t := range topics {
		factors := map[int16]bool{}
		for _, p := range t.Partitions {
			factor := len(p.Replicas)
			if m, ok := moving[model.Partition{Topic: t.Name, Index: p.Index}]; ok {
				factor = len(m.Replicas) - len(m.Removing)
				s.isResizing[t.Name] = s.isResizing[t.Name] || len(m.Adding) != len(m.Removing)
			}
			factors[int16(factor)] = true
		}
		x := Topic{Partitions: int32(len(t.Partitions)), Config: settings[t.Name]}
		if len(factors) == 1 {
			x.ReplicationFactor = slices.Collect(maps.Keys(factors))[0]
		}
		s.Topics[t.Name] = x
	}
	if i := slices.IndexFunc(names, s.mayLackDefaultMinISR); i >= 0 {
		s.raisesMinISR = raisesMinISR(ctx, a, names[i])
	}
	return err
}

// readGroups reads the settings of the named groups, and of those with settings that also selects, if it is not nil.
func (s *state) readGroups(ctx context.Context, a *admin.Client, names []string, also func(name string) bool) (err error) {
	named := len(names)
	if also != nil {
		resources, err := a.Resources(ctx, admin.GroupResource)
		if err != nil && !errors.Is(err, conn.ErrUnsupported) && !errors.Is(err, wire.UnsupportedVersion) && !errors.As(err, new(*wire.EncodeError)) { // Kafka lists them from 4.1 on.
			return err
		}
		for _, r := range resources {
			if r.Kind == admin.GroupResource && also(r.Name) && !slices.Contains(names, r.Name) {
				names = append(names, r.Name)
			}
		}
	}
	s.Groups, _, err = readSettings(ctx, a, dynconfig.Group, admin.OfGroup, names)
	maps.DeleteFunc(s.Groups, func(name string, settings Settings) bool { // Such a group is listed only because it is paused.
		return len(settings) == 0 && slices.Contains(names[named:], name)
	})
	return err
}

func readSettings(ctx context.Context, a *admin.Client, kind dynconfig.Kind, source admin.Source, names []string) (
	overrides map[string]Settings, inherited map[string]map[string]admin.Setting, _ error,
) {
	overrides, inherited = map[string]Settings{}, map[string]map[string]admin.Setting{}
	const perRequest = 500 // A response has every setting of every resource.
	for chunk := range slices.Chunk(names, perRequest) {
		found, err := a.DescribeConfigsInDetail(ctx, kind.Named(chunk), admin.DescribeOptions{})
		if err != nil {
			return nil, nil, err
		}
		for r, settings := range found {
			overrides[r.Name], inherited[r.Name] = Settings{}, map[string]admin.Setting{}
			for _, x := range settings {
				switch {
				case x.Value == nil || isThrottle(x.Name) || x.Name == config.PausedKey:
				case x.Source == source:
					overrides[r.Name][x.Name] = x.Value
				default:
					inherited[r.Name][x.Name] = x.Setting
				}
			}
		}
	}
	return overrides, inherited, nil
}

func (s *state) readUsers(ctx context.Context, a *admin.Client) error {
	users, err := a.ScramUsers(ctx)
	s.Users = map[string]User{}
	for name, mechanisms := range users {
		s.Users[name] = User{Mechanisms: slices.Sorted(slices.Values(mechanisms))}
	}
	return err
}

func (s *state) readACLs(ctx context.Context, a *admin.Client) (err error) {
	if s.ACLs, err = a.ACLs(ctx); errors.Is(err, wire.SecurityDisabled) {
		s.hasNoAuthorizer = true
		return nil
	}
	value := dynconfig.AnyBrokerValue(ctx, a, "allow.everyone.if.no.acl.found")
	s.allowsByDefault, s.deniesByDefault = strings.EqualFold(value, "true"), strings.EqualFold(value, "false")
	return err
}

// read reads only the sections that the file has, so that a team needs no rights for the others.
func read(ctx context.Context, t Target, f *File, o Options) (*state, error) {
	s := new(state)
	var inScope func(string) bool
	if o.Prune != "" {
		inScope = o.prunes
	}
	for _, section := range []struct {
		name   string
		isUsed bool
		read   func() error
	}{
		{"topics", f.Topics != nil, func() error {
			return s.readTopics(ctx, t, func(t cluster.Topic) bool {
				_, listed := f.Topics[t.Name]
				return listed || o.prunes(t.Name) && !mayBeInternal(t)
			})
		}},
		{"groups", f.Groups != nil, func() error { return s.readGroups(ctx, t.Admin, slices.Sorted(maps.Keys(f.Groups)), inScope) }},
		{"roles", f.Roles != nil, func() (err error) {
			s.Roles, _, err = dynconfig.ReadDefinitions(ctx, t.Admin, dynconfig.Role)
			return err
		}},
		{"topic rules", f.TopicRules != nil || len(f.Topics) > 0, func() error {
			if err := s.readTopicRules(ctx, t, f.TopicRules != nil); err != nil || len(s.TopicRules)+len(f.TopicRules) == 0 {
				return err
			}
			return s.readRuledPartitions(ctx, t)
		}},
		{"users", f.Users != nil, func() error { return s.readUsers(ctx, t.Admin) }},
		{"ACLs", f.ACLs != nil, func() error { return s.readACLs(ctx, t.Admin) }},
		{"quotas", f.Quotas != nil, func() (err error) { s.Quotas, err = t.Admin.Quotas(ctx); return err }},
		{"schemas", len(f.Schemas) > 0, func() error { return s.registry.read(ctx, t.Registry, f, o) }},
	} {
		if !section.isUsed {
			continue
		}
		if err := section.read(); err != nil {
			return nil, fmt.Errorf("read the %s: %w", section.name, err)
		}
	}
	isNewWithFactor := func(name string) bool { return s.Topics[name].Partitions == 0 && f.Topics[name].ReplicationFactor > 0 }
	if !o.OnlyCreate && slices.ContainsFunc(f.TopicNames(), isNewWithFactor) {
		s.chains, _, _ = reassign.ReadChains(ctx, t.Admin) // Creating a topic needs no right on the cluster.
	}
	return s, s.caller.read(ctx, t.Admin, slices.DeleteFunc(sortedKeys(s.Topics), func(name string) bool {
		_, listed := f.Topics[name]
		return listed
	}))
}

// entityKey identifies a quota entity.
func entityKey(e admin.Entity) string {
	var parts []string
	for _, kind := range entityKeys() {
		if name, ok := e[kind]; name != nil {
			parts = append(parts, fmt.Sprintf("%s %q", kind, *name))
		} else if ok {
			parts = append(parts, "the default "+kind)
		}
	}
	return strings.Join(parts, " with ")
}
