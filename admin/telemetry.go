package admin

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Telemetry is this client's metrics subscription (KIP-714). Subscriptions are configured as a
// [ClientMetricsResource].
type Telemetry struct {
	// Client is the client instance id that the broker assigned.
	Client model.UUID
	// Every is the push interval.
	Every time.Duration
	// Metrics are the requested name prefixes. "" matches all metrics, and an empty list none.
	Metrics []string
}

// Telemetry fetches the subscription from a broker.
func (c *Client) Telemetry(ctx context.Context) (Telemetry, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	resp, err := sendToAny[*wire.GetTelemetrySubscriptionsResponse](ctx, c, "telemetry", wire.NewGetTelemetrySubscriptionsRequest())
	if err != nil {
		return Telemetry{}, err
	}
	return Telemetry{model.UUID(resp.ClientInstanceID), time.Duration(resp.PushIntervalMs) * time.Millisecond, resp.RequestedMetrics}, responseError("telemetry", resp.ErrorCode, nil)
}
