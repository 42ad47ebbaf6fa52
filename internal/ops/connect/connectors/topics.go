package connectors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/private/connectstatus"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// This file finds status topics, and reads them.

// theStates names what is missing if a status topic cannot be read.
const theStates = "the states of connectors"

// concurrentProbes is how many topics are probed at a time.
const concurrentProbes = 8

// statusTopic is what has been read of a status topic.
type statusTopic struct {
	name       string
	table      *connectstatus.Table
	isComplete bool
}

// readableTopic is a topic that the caller may read.
type readableTopic struct {
	cluster.Topic
	// hidesSettings means that the caller may not find out whether the topic is compacted.
	hidesSettings bool
}

// findStatusTopics probes the compacted topics until each group of workers has its status topic. It also names the status
// topics of no group.
func (l *lister) findStatusTopics(ctx context.Context, groups []connectstatus.Group) (ofGroups []statusTopic, leftOver []string) {
	readable, err := l.readableTopics(ctx)
	l.missing.Add(theStates, err)
	var likely, others []string
	for name := range readable {
		if connectstatus.HasLikelyName(name) {
			likely = append(likely, name)
		} else {
			others = append(others, name)
		}
	}

	// Describing the settings of all topics is the costly part, and usually not needed.
	var found []statusTopic
	var tables []*connectstatus.Table
	probesLeft := connectstatus.MaxProbes
	for _, names := range [][]string{likely, others} {
		if connectstatus.Explain(tables, groups) {
			break
		}
		candidates := connectstatus.ToProbe(l.compacted(ctx, names, readable))
		candidates = candidates[:min(len(candidates), probesLeft)]
		probesLeft -= len(candidates)
		for _, name := range l.probe(ctx, candidates, readable) {
			topic := l.read(ctx, readable[name].Topic)
			found, tables = append(found, topic), append(tables, topic.table)
		}
	}

	assigned := connectstatus.Assign(tables, groups)
	for _, topic := range found {
		if slices.Contains(assigned, topic.table) {
			ofGroups = append(ofGroups, topic)
		} else {
			leftOver = append(leftOver, topic.name)
		}
	}
	return ofGroups, leftOver
}

// readableTopics asks for the caller's rights (KIP-430), so that no probe is denied, and then logged as an attempt.
func (l *lister) readableTopics(ctx context.Context) (map[string]readableTopic, error) {
	q := wire.NewMetadataRequest()
	q.Topics, q.IncludeTopicAuthorizedOperations, q.AllowAutoTopicCreation = nil, true, false
	b, err := l.admin.Cluster().Any(ctx)
	if err != nil {
		return nil, err
	}
	response, err := cluster.Request[*wire.MetadataResponse](ctx, b, q)
	if err != nil {
		return nil, err
	}

	readable := map[string]readableTopic{}
	for i := range response.Topics {
		t := &response.Topics[i]
		permits := func(o acl.Operation) bool {
			return t.TopicAuthorizedOperations < 0 || t.TopicAuthorizedOperations&(1<<o) != 0
		}
		if topic := cluster.TopicOf(t); !topic.Internal && permits(acl.Read) {
			readable[topic.Name] = readableTopic{topic, !permits(acl.DescribeConfigs)}
		}
	}
	return readable, nil
}

// compacted selects the compacted topics. A caller needs only the right to read a status topic, so the name must do if that is all it has.
func (l *lister) compacted(ctx context.Context, names []string, readable map[string]readableTopic) (selected []string) {
	var resources []admin.Resource
	for _, name := range names {
		switch {
		case !readable[name].hidesSettings:
			resources = append(resources, admin.Resource{Kind: admin.TopicResource, Name: name})
		case connectstatus.HasLikelyName(name):
			selected = append(selected, name)
		}
	}
	if len(resources) == 0 {
		return selected
	}
	settings, err := l.admin.DescribeConfigsInDetail(ctx, resources, admin.DescribeOptions{Names: []string{"cleanup.policy"}})
	if incomplete.IsOutage(err) { // A topic may also have been deleted meanwhile.
		l.missing.Add(theStates, err)
	}
	for resource, policy := range settings {
		if len(policy) == 1 && policy[0].Value != nil && strings.Contains(*policy[0].Value, "compact") {
			selected = append(selected, resource.Name)
		}
	}
	return selected
}

// probe selects the topics that begin with a status record.
func (l *lister) probe(ctx context.Context, names []string, readable map[string]readableTopic) (selected []string) {
	isStatus := make([]bool, len(names))
	parallel.For(concurrentProbes, len(names), func(i int) {
		var err error
		isStatus[i], err = l.probeTopic(ctx, readable[names[i]].Topic)
		if !isStatus[i] {
			l.missing.Warn(theStates, err)
		}
	})
	for i, name := range names {
		if isStatus[i] {
			selected = append(selected, name)
		}
	}
	return selected
}

func (l *lister) probeTopic(ctx context.Context, t cluster.Topic) (isStatus bool, _ error) {
	ranges, gaps := l.ranges(ctx, t)
	if len(ranges) == 0 {
		return false, gaps
	}
	ctx, cancel := context.WithTimeout(ctx, snapshot.ResponseLimit)
	defer cancel()
	batch, err := browse.FetchOneBatch(ctx, l.admin.Cluster(), t, ranges[0].Partition, ranges[0].Start)
	if err != nil {
		return false, err
	}
	return connectstatus.StartsWithStatus(batch), nil
}

// ranges returns those of the partitions that have records. The result may have gaps.
func (l *lister) ranges(ctx context.Context, t cluster.Topic) ([]browse.Range, error) {
	return browse.StoredRanges(ctx, snapshot.Prompt(l.admin), theStates, lookup.Partitions(t.Name, lookup.Indexes(t)))
}

// read reads the partitions that are available.
func (l *lister) read(ctx context.Context, t cluster.Topic) statusTopic {
	ranges, gaps := l.ranges(ctx, t)
	l.missing.Add(theStates, gaps)

	table := new(connectstatus.Table)
	source := browse.Source{Cluster: l.brokers, Topic: t.Name, Timeout: snapshot.ResponseLimit}
	err := source.Scan(ctx, ranges, browse.SkipDeleted, func(r *cluster.Record) error { return table.Add(r.Key, r.Value, r.Timestamp.UnixMilli()) })
	if err != nil { // The records so far may be long outdated.
		l.missing.Add(theStates, fmt.Errorf("topic %s: %w", t.Name, err))
		table = new(connectstatus.Table)
	}
	return statusTopic{t.Name, table, gaps == nil && err == nil}
}

// readNamed reads the status topic that the user has named.
func (l *lister) readNamed(ctx context.Context, name string) ([]statusTopic, error) {
	t, err := l.admin.Cluster().Topic(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("the status topic %s: %w", name, err)
	}
	isStatus, err := l.probeTopic(ctx, t)
	switch {
	case errors.Is(err, wire.TopicAuthorizationFailed):
		return nil, err
	case err == nil && !isStatus && l.hasRecords(ctx, t):
		return nil, fmt.Errorf("topic %s is no status topic: name the one in the workers' status.storage.topic", name)
	}
	return []statusTopic{l.read(ctx, t)}, nil
}

func (l *lister) hasRecords(ctx context.Context, t cluster.Topic) bool {
	ranges, _ := l.ranges(ctx, t) // Reading the topic reports the gaps.
	return len(ranges) > 0
}

// describeWorkers returns the groups with their members. It asks for them itself, because [admin.Member] has no metadata.
func (l *lister) describeWorkers(ctx context.Context, listed []admin.ListedGroup) []connectstatus.Group {
	listed = slices.DeleteFunc(slices.Clone(listed), func(g admin.ListedGroup) bool { return g.Protocol != connectstatus.Protocol })
	groups := make([]connectstatus.Group, len(listed))
	parallel.For(concurrentProbes, len(listed), func(i int) {
		groups[i].Name = listed[i].Group
		if listed[i].State != "Empty" {
			l.missing.Add("the workers", l.addMembers(ctx, &groups[i], listed[i].Coordinator))
		}
	})
	return groups
}

func (l *lister) addMembers(ctx context.Context, g *connectstatus.Group, coordinator model.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, snapshot.ResponseLimit)
	defer cancel()
	b, err := l.admin.Cluster().Node(ctx, coordinator)
	if err != nil {
		return err
	}
	q := wire.NewDescribeGroupsRequest()
	q.Groups = []string{g.Name}
	response, err := cluster.Request[*wire.DescribeGroupsResponse](ctx, b, q)
	if err != nil {
		return fmt.Errorf("group %s: %w", g.Name, err)
	}
	for _, described := range response.Groups {
		if err := cluster.ResponseError(described.ErrorCode, described.ErrorMessage); err != nil {
			return fmt.Errorf("group %s: %w", g.Name, err)
		}
		for _, m := range described.Members {
			g.AddMember(m.ClientID, m.MemberMetadata)
		}
	}
	return nil
}
