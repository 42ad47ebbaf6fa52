package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/wire"
)

// SetSeedDelay sets how long a seed is asked alone, instead of three seconds. Call it before the first request.
//
// A short delay gets past a silent seed sooner. But if the seeds belong to different clusters by mistake, the faster cluster then wins
// over the one that is named first, so it suits a program that changes nothing.
func (m *Map) SetSeedDelay(delay time.Duration) { m.seedDelay = delay }

// isChoosingSeed reports whether there are several addresses, of which none has responded yet.
func (m *Map) isChoosingSeed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.lastResponder == "" && len(m.seedAddressesLocked())+len(m.mu.formerBrokers) > 1
}

// bootstrap finds a seed that responds, before a request that must not be sent to several. It leaves a failure that costs no time to that
// request, because a controller's listener, for example, serves no lookups.
func (m *Map) bootstrap(ctx context.Context) error {
	if !m.isChoosingSeed() {
		return nil
	}
	_, err := m.Metadata(ctx, []string{}, false)
	if errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
		return err
	}
	return nil
}

// race returns the first response to a lookup. It asks the next address as soon as one has failed, or after the seed delay.
func (m *Map) race(ctx context.Context, lookup wire.Request, addresses []string) (wire.Response, error) {
	resp, failures := parallel.First(ctx, len(addresses), m.seedDelay, func(ctx context.Context, i int) (wire.Response, error) {
		b, err := m.conn(addresses[i])
		if err != nil {
			return nil, err
		}
		resp, err := askWithin(ctx, b, lookup, lastBrokerTimeout) // A slow seed holds up no other.
		return resp, m.accept(addresses[i], resp, err)
	})
	if resp == nil {
		return nil, noBroker(failures)
	}
	return resp, nil
}
