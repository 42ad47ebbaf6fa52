package reassign

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/lookup"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Kafka's replication quotas (KIP-73) consist of a rate for each side, and of lists of partition:node in each topic.
const (
	leaderRateKey   = "leader.replication.throttled.rate"
	followerRateKey = "follower.replication.throttled.rate"
	leadersKey      = "leader.replication.throttled.replicas"
	followersKey    = "follower.replication.throttled.replicas"
	allReplicas     = "*"
)

// throttle limits the moves of one run. The settings are shared with operators and other tools, so it lists only the
// replicas that are moving, only while they do, and afterwards restores the rates that it found.
type throttle struct {
	admin          *admin.Client
	bytesPerSecond int64
	// restore undoes the change to the rates. It is nil until they have been set.
	restore *dynconfig.Alteration
	listed  map[model.Partition]admin.Reassignment
}

// update makes the lists name exactly the given reassignments of this run.
func (t *throttle) update(ctx context.Context, moves map[model.Partition]admin.Reassignment) error {
	added, removed := maps.Clone(moves), maps.Clone(t.listed)
	for id := range t.listed {
		if _, continues := moves[id]; continues {
			delete(added, id)
			delete(removed, id)
			moves[id] = t.listed[id]
		}
	}
	if t.restore == nil {
		if err := t.setRates(ctx, moves); err != nil {
			return err
		}
	}
	topics := lookup.IndexesByTopic(slices.Concat(slices.Collect(maps.Keys(added)), slices.Collect(maps.Keys(removed))))
	err := editLists(ctx, t.admin, slices.Collect(maps.Keys(topics)), func(topic, key string, list []string) []string {
		drop := slices.Concat(entries(removed, topic, key), entries(added, topic, key))
		return append(slices.DeleteFunc(list, func(e string) bool { return slices.Contains(drop, e) }), entries(added, topic, key)...)
	})
	if err == nil {
		t.listed = moves
	}
	return err
}

// entries returns the entries of a topic's list for reassignments: the new replicas as followers, and the others as leaders.
func entries(moves map[model.Partition]admin.Reassignment, topic, key string) (list []string) {
	for id, m := range moves {
		for _, n := range m.Replicas {
			if id.Topic == topic && len(m.Adding) > 0 && slices.Contains(m.Adding, n) == (key == followersKey) {
				list = append(list, fmt.Sprintf("%d:%d", id.Index, n))
			}
		}
	}
	slices.Sort(list)
	return list
}

// setRates sets the cluster-wide rates, and notes how to restore them. If the run's moves are throttled already, it
// continues an interrupted run, and the rates that it finds are its own.
func (t *throttle) setRates(ctx context.Context, moves map[model.Partition]admin.Reassignment) error {
	keys := []string{leaderRateKey, followerRateKey}
	found, err := dynconfig.Describe(ctx, t.admin, dynconfig.BrokerDefaults(), dynconfig.DescribeOptions{Keys: keys})
	if err != nil {
		return err
	}
	continues, err := isAnyThrottled(ctx, t.admin, moves)
	if err != nil {
		return err
	}
	set, restore := &dynconfig.Alteration{}, &dynconfig.Alteration{}
	for _, key := range keys {
		set.Set = append(set.Set, dynconfig.Pair{Key: key, Value: strconv.FormatInt(t.bytesPerSecond, 10)})
		if at := slices.IndexFunc(found, func(s dynconfig.Setting) bool { return s.Key == key && s.Value != nil }); at >= 0 && !continues {
			restore.Set = append(restore.Set, dynconfig.Pair{Key: key, Value: *found[at].Value})
		} else {
			restore.Unset = append(restore.Unset, key)
		}
	}
	if err = dynconfig.Alter(ctx, t.admin, dynconfig.BrokerDefaults(), set); err == nil {
		t.restore = restore
	}
	return err
}

// end removes the throttle. It keeps rates that did not exist before if other reassignments have come to rely on them.
func (t *throttle) end(ctx context.Context) error {
	if t.restore == nil {
		return nil
	}
	if err := t.update(ctx, nil); err != nil {
		return err
	}
	moving, err := t.admin.Reassignments(ctx)
	if err != nil {
		return adminerr.Cause(err)
	}
	if isInUse, err := isAnyThrottled(ctx, t.admin, moving); err != nil || isInUse && len(t.restore.Set) == 0 {
		return err
	}
	return dynconfig.Alter(ctx, t.admin, dynconfig.BrokerDefaults(), t.restore)
}

// isAnyThrottled reports whether a list names a new replica of one of the reassignments.
func isAnyThrottled(ctx context.Context, a *admin.Client, moves map[model.Partition]admin.Reassignment) (found bool, _ error) {
	topics := slices.Collect(maps.Keys(lookup.IndexesByTopic(slices.Collect(maps.Keys(moves)))))
	err := editLists(ctx, a, topics, func(topic, key string, list []string) []string {
		found = found || key == followersKey && slices.ContainsFunc(entries(moves, topic, key), func(e string) bool { return slices.Contains(list, e) })
		return list
	})
	return found, err
}

// removeMoveThrottles removes the lists that name single replicas, as tools set them for reassignments. It removes the
// cluster-wide rates too, unless a topic throttles all of its replicas.
func removeMoveThrottles(ctx context.Context, a *admin.Client) error {
	topics, err := lookup.TopicNames(ctx, a)
	if err != nil {
		return err
	}
	lists, err := readLists(ctx, a, topics)
	if err == nil {
		err = writeLists(ctx, a, lists, func(string, string, []string) []string { return nil })
	}
	for _, of := range lists {
		if of[leadersKey] == allReplicas || of[followersKey] == allReplicas {
			return err
		}
	}
	if err != nil {
		return err
	}
	return dynconfig.Alter(ctx, a, dynconfig.BrokerDefaults(), &dynconfig.Alteration{Unset: []string{leaderRateKey, followerRateKey}})
}

// listEdit returns the new entries of one of a topic's lists.
type listEdit func(topic, key string, list []string) []string

func editLists(ctx context.Context, a *admin.Client, topics []string, edit listEdit) error {
	lists, err := readLists(ctx, a, topics)
	if err != nil {
		return err
	}
	return writeLists(ctx, a, lists, edit)
}

// topicsPerRequest keeps requests below the limit on the records of one change.
const topicsPerRequest = 1000

// readLists returns both lists of each topic that still exists.
func readLists(ctx context.Context, a *admin.Client, topics []string) (map[string]map[string]string, error) {
	lists := map[string]map[string]string{}
	for chunk := range slices.Chunk(topics, topicsPerRequest) {
		var resources []admin.Resource
		for _, topic := range chunk {
			resources = append(resources, admin.Resource{Kind: admin.TopicResource, Name: topic})
		}
		found, err := a.DescribeConfigs(ctx, resources, leadersKey, followersKey)
		if err = adminerr.Except(err, wire.UnknownTopicOrPartition); err != nil {
			return nil, err
		}
		for r, settings := range found {
			lists[r.Name] = map[string]string{}
			for _, s := range settings {
				if s.Value != nil {
					lists[r.Name][s.Name] = *s.Value
				}
			}
		}
	}
	return lists, nil
}

// writeLists stores the lists that an edit changes. It leaves alone those that cover all replicas.
func writeLists(ctx context.Context, a *admin.Client, lists map[string]map[string]string, edit listEdit) error {
	for chunk := range slices.Chunk(slices.Sorted(maps.Keys(lists)), topicsPerRequest) {
		changes := map[admin.Resource][]admin.Change{}
		for _, topic := range chunk {
			r := admin.Resource{Kind: admin.TopicResource, Name: topic}
			for _, key := range []string{leadersKey, followersKey} {
				old := lists[topic][key]
				switch value := strings.Join(edit(topic, key, strings.FieldsFunc(old, func(c rune) bool { return c == ',' })), ","); {
				case old == allReplicas, value == old:
				case value == "":
					changes[r] = append(changes[r], admin.Change{Name: key, Op: admin.Unset})
				default:
					changes[r] = append(changes[r], admin.Change{Name: key, Op: admin.Set, Value: value})
				}
			}
		}
		if len(changes) == 0 {
			continue
		}
		if err := adminerr.Except(a.IncrementalAlterConfigs(ctx, changes), wire.UnknownTopicOrPartition); err != nil {
			return err
		}
	}
	return nil
}
