package broker

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// removeExpiredTokens removes expired delegation tokens from the metadata whenever this node is the active controller.
func (b *Broker) removeExpiredTokens(ctx context.Context) {
	interval := b.config.TokenExpiryCheck()
	for pause(ctx, interval); ctx.Err() == nil; pause(ctx, interval) {
		if !b.cluster.Leads() {
			continue
		}
		removed := 0
		err := b.quorum.Propose(ctx, func(image *metadata.Image) ([]metadata.Record, error) {
			records := controller.ExpiredTokens(image, b.opts.Now())
			removed = len(records)
			return records, nil
		})
		if err == nil && removed > 0 { // After an error the next round, or the next controller, tries again.
			b.log("broker").Info("removed expired delegation tokens", "tokens", removed)
		}
	}
}
