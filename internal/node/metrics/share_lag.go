package metrics

import (
	"context"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// shareCursors returns the cursors of share groups that this node coordinates. Unlike the distance from the start
// offset, their lag leaves out records that are already acknowledged (KIP-1226).
func (c *scrape) shareCursors(groups []string) cursors {
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	all := cursors{}
	for _, g := range c.API.ShareGroupOffsets(ctx, groups) {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if wire.ErrorCode(p.ErrorCode) == wire.None && p.StartOffset >= 0 && p.Lag >= 0 {
					all.set(g.GroupID, model.Partition{Topic: t.TopicName, Index: p.PartitionIndex}, cursor{model.Offset(p.StartOffset), p.Lag, true})
				}
			}
		}
	}
	return all
}
