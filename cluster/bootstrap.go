package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// seedStagger is how long a seed is asked alone. It is longer than the 250 ms of RFC 8305, because it covers not only TCP's handshake,
// but also those of TLS and SASL, and a lookup.
const seedStagger = 400 * time.Millisecond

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

// seedOutcome is what one address has made of a lookup.
type seedOutcome struct {
	address string
	resp    wire.Response
	err     error
}

// race returns the first response to a lookup. It asks the next address as soon as one has failed, or after [seedStagger].
func (m *Map) race(ctx context.Context, lookup wire.Request, addresses []string) (wire.Response, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	outcomes := make(chan seedOutcome, len(addresses))
	var failures []error
	for asked := 0; ; {
		var nextIsDue <-chan time.Time
		if asked < len(addresses) && (asked == 0 || ctx.Err() == nil) {
			address := addresses[asked]
			b, dead := m.conn(address)
			if dead != nil {
				return nil, dead
			}
			asked++
			asking.Go(func() {
				resp, err := askWithin(ctx, b, lookup, lastBrokerTimeout) // A slow seed holds up no other.
				outcomes <- seedOutcome{address, resp, err}
			})
			nextIsDue = time.After(seedStagger)
		}
		if len(failures) == asked {
			return nil, noBroker(failures)
		}

		select {
		case <-nextIsDue:
		case o := <-outcomes:
			failure := m.accept(o.address, o.resp, o.err)
			if failure == nil {
				return o.resp, nil
			}
			failures = append(failures, failure)
		}
	}
}
