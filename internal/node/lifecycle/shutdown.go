package lifecycle

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/membership/interbroker"
	"github.com/barnabas-log/barnabas/internal/membership/serving"
)

const (
	// controlledShutdownTimeout limits the wait for leadership to move.
	controlledShutdownTimeout = 20 * time.Second
	// controllerSilenceTimeout ends that wait early if no controller responds.
	controllerSilenceTimeout = 3 * time.Second
)

// Shutdown stops the heartbeats and, with handOver, moves leadership to other brokers.
func (m *Member) Shutdown(handOver bool) {
	m.Gate.Update(func(s *serving.State) { s.Stopping = true })
	m.stopHeartbeats()
	if handOver {
		m.controlledShutdown()
	}
}

// controlledShutdown asks the controller to move leadership away. It gives up if no controller
// responds: the other nodes are then stopping or unreachable too, and none could take over.
func (m *Member) controlledShutdown() {
	if !m.Config.ControlledShutdown() || !m.sendsHeartbeats() || m.Client.BrokerEpoch() < 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), controlledShutdownTimeout)
	defer cancel()
	for lastResponse := m.Now(); ctx.Err() == nil && m.Now().Sub(lastResponse) < controllerSilenceTimeout; backoff.Sleep(ctx, interbroker.RetryBackoff) {
		resp, err := m.sendHeartbeat(ctx, true, time.Second)
		if err == nil && resp.ShouldShutDown {
			return
		}
		if err == nil {
			lastResponse = m.Now()
		}
	}
	m.Log.Warn("controlled shutdown did not complete, stopping before leadership has moved")
}
