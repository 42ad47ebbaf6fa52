package controller

import (
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// UnfenceLegacySoleBroker unfences a cluster's only broker if its release sends no heartbeats when it is the only
// broker: see [PredatesDedicatedControllers]. This is safe because no other broker could lead its partitions.
func (r Rules) UnfenceLegacySoleBroker(image *metadata.Image) []metadata.Record {
	all := image.Brokers()
	if len(all) != 1 || !PredatesDedicatedControllers(all[0]) {
		return nil
	}
	next := *all[0]
	next.Fenced = false
	return r.changeBrokers(image, &next)
}
