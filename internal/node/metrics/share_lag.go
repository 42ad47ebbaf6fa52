package metrics

import (
	"context"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// shareLags returns the lag of share groups that this node coordinates. Unlike the distance from the start offset, it
// leaves out records that are already acknowledged (KIP-1226).
func (c *scrape) shareLags(groups []string) (all []lag) {
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	for _, g := range c.API.ShareGroupOffsets(ctx, groups) {
		for _, t := range g.Topics {
			l, known := lag{group: g.GroupID, topic: t.TopicName}, false
			for _, p := range t.Partitions {
				if wire.ErrorCode(p.ErrorCode) != wire.None || p.StartOffset < 0 || p.Lag < 0 {
					continue
				}
				if known = true; p.Lag > 0 {
					l.records += p.Lag
					l.behind = append(l.behind, lagProbe{t.TopicName, p.PartitionIndex, model.Offset(p.StartOffset)})
				}
			}
			if known {
				all = append(all, l)
			}
		}
	}
	return all
}
