package consequences

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/groups"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// groupsOnlyIn returns the groups that one value of retention.until.read has, and another lacks.
func groupsOnlyIn(value, other string) []string {
	others := config.AwaitedGroups(other)
	return slices.DeleteFunc(config.AwaitedGroups(value), func(group string) bool { return slices.Contains(others, group) })
}

func nameGroups(names []string) string {
	return "group" + phrase.If(len(names) > 1, "s") + " " + phrase.Printable(phrase.List(names))
}

// describeNewGroups warns of the names that a topic's retention.until.read gets, and that are probably mistyped.
func (c *Cluster) describeNewGroups(ctx context.Context, topic string, added []string) (notes []string) {
	for _, group := range added {
		if c.isGroupMissing(ctx, group) {
			notes = append(notes, fmt.Sprintf("group %s does not exist, so retention.ms deletes nothing in topic %s until a group with that name has read it",
				phrase.Printable(group), phrase.Printable(topic)))
		}
	}
	return notes
}

func (c *Cluster) isGroupMissing(ctx context.Context, group string) bool {
	if isMissing, isKnown := c.isMissing[group]; isKnown {
		return isMissing
	}
	if c.isMissing == nil {
		c.isMissing = map[string]bool{}
	}

	ctx, cancel := c.withMeasureTimeout(ctx)
	defer cancel()
	_, err := groups.Find(ctx, c.Admin, group)
	c.isMissing[group] = errors.Is(err, wire.GroupIDNotFound)
	return c.isMissing[group]
}

// findUnread returns the offset in each partition from which retention.until.read keeps the records, or else its end. A group
// that cannot be seen is left out, because the loss must not be understated.
func (c *Cluster) findUnread(ctx context.Context, logs []*partitionLog, valueOf func(l *partitionLog, key string) string) map[model.Partition]model.Offset {
	unread, offsetsOf := map[model.Partition]model.Offset{}, map[string]map[model.Partition]model.Offset{}
	for _, l := range logs {
		unread[l.id] = l.end
		for _, group := range config.AwaitedGroups(valueOf(l, config.UntilReadKey)) {
			if _, isRead := offsetsOf[group]; !isRead {
				offsetsOf[group] = c.offsetsOf(ctx, group)
			}
			if offsets := offsetsOf[group]; offsets != nil {
				unread[l.id] = min(unread[l.id], offsets[l.id])
			}
		}
	}
	return unread
}

// offsetsOf returns nil if the group is not known.
func (c *Cluster) offsetsOf(ctx context.Context, group string) map[model.Partition]model.Offset {
	if c.positions == nil {
		c.readPositions(ctx)
	}
	positions, isKnown := c.positions[group]
	if !isKnown || slices.ContainsFunc(positions, func(o groups.Offset) bool { return o.LacksOffset() }) {
		return nil
	}

	return groups.OffsetMap(positions)
}
