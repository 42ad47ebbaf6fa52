package metrics

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// shareLags returns the unmeasured lags of the share groups, whose positions are their start offsets. Unlike the distance
// from the start offset, their lag leaves out records that are already acknowledged (KIP-1226).
func (c *scrape) shareLags(summaries []*group.Summary) (all []lag) {
	var groups []string
	for _, s := range summaries {
		groups = append(groups, s.ShareGroups...)
	}
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	for _, g := range c.API.ShareGroupOffsets(ctx, groups) {
		for _, t := range g.Topics {
			l := lag{TopicPositions: &group.TopicPositions{Group: g.GroupID, Topic: t.TopicName}}
			for _, p := range t.Partitions {
				if wire.ErrorCode(p.ErrorCode) == wire.None && p.StartOffset >= 0 && p.Lag >= 0 {
					l.Positions = append(l.Positions, group.Position{Partition: p.PartitionIndex, Offset: model.Offset(p.StartOffset)})
					l.unacknowledged = append(l.unacknowledged, p.Lag)
				}
			}
			all = append(all, l)
		}
	}
	return all
}
