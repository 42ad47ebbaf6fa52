package housekeeping

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

// RemoveExpiredTokens removes expired delegation tokens from the metadata whenever this node is the active controller.
func (t *Tasks) RemoveExpiredTokens(ctx context.Context) {
	interval := t.Config.TokenExpiryCheck()
	for backoff.Sleep(ctx, interval); ctx.Err() == nil; backoff.Sleep(ctx, interval) {
		if !t.isController() {
			continue
		}
		removed := 0
		err := t.Quorum.Propose(ctx, func(image *metadata.Image) ([]metadata.Record, error) {
			records := controller.ExpiredTokens(image, t.Clock().Expiry)
			removed = len(records)
			return records, nil
		})
		if err == nil && removed > 0 { // After an error the next round, or the next controller, tries again.
			t.Log.Info("removed expired delegation tokens", "tokens", removed)
		}
	}
}
