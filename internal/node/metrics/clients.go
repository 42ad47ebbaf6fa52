package metrics

import (
	"github.com/barnabas-log/barnabas/internal/server/clientmetrics"
)

func clientMetrics() []metric {
	labels := []string{"metric", "software", "version"}
	return []metric{
		{"client_pushes_total", counter, "Pushes of client metrics (KIP-714). If there are none despite subscriptions, the clients have enable.metrics.push=false or match no subscription.", nil},
		{"client_push_bytes_total", counter, "Bytes of pushed client metrics. To reduce them, raise interval.ms of the subscriptions or subscribe to fewer metrics.", nil},
		{"client_push_seconds", secondsHistogram, "Time to decode and aggregate a push. If it is high, subscribe to fewer metrics.", nil},
		{"client_pushes_malformed_total", counter, "Pushes that could not be decoded. The client library that sends them has a bug.", nil},
		{"client_throttled_total", counter, "Telemetry requests that arrived before the push interval had elapsed. The client library that sends them has a bug.", nil},
		{"client_unknown_subscription_total", counter, "Pushes for an outdated subscription, after which the client requests the current one. If it keeps rising, something keeps changing the subscriptions.", nil},
		{"client_instances", gauge, "Client instances that recently requested their subscriptions. If it is 0 despite active clients, they predate KIP-714 or have enable.metrics.push=false.", nil},
		{"client_points_dropped_total", counter, "Data points dropped because clients push too many distinct metrics. Subscribe to fewer metrics.", nil},
		{"client_points_unasked_total", counter, "Data points that match no subscription. If it rises, a client library pushes more than was requested, or a subscription has just changed.", nil},
		{"client_counts_total", counter, "Counters that clients push, summed over all clients by metric and client software. KIP-714 describes each metric.", labels},
		{"client_values", summary, "Sum and count of the gauge and histogram values that clients push. Divide the rate of the sum by the rate of the count for the mean over clients and time. Negative values, which clients use for \"never\", are omitted.", labels},
		{"client_values_max", gauge, "Maximum of client_values in the last 5 to 10 minutes. If it is far above the mean, one client has a problem: check that client's own metrics.", labels},
	}
}

func (c *scrape) collectClients(s sink) {
	a := c.API
	st := a.ClientMetricsStats()
	s.counter("client_pushes_total", st.Pushes.Load())
	s.counter("client_push_bytes_total", st.Bytes.Load())
	s.histogram("client_push_seconds", st.Reads.Counts())
	s.counter("client_pushes_malformed_total", st.Malformed.Load())
	s.counter("client_throttled_total", st.Throttled.Load())
	s.counter("client_unknown_subscription_total", st.UnknownSubscription.Load())
	s.gauge("client_instances", int64(a.ClientInstances()))
	all, dropped, unasked := a.ClientMetrics(c.now())
	s.counter("client_points_dropped_total", dropped)
	s.counter("client_points_unasked_total", unasked)
	for i := range all {
		c.collectClient(s, &all[i])
	}
}

func (c *scrape) collectClient(s sink, t *clientmetrics.Total) {
	switch t.Kind {
	case clientmetrics.Delta:
		s.send("client_counts_total", t.Sum, t.Metric, t.Software, t.Version)
	case clientmetrics.Distribution:
		s.summary("client_values", t.Count, t.Sum, t.Metric, t.Software, t.Version)
	case clientmetrics.Value:
		s.summary("client_values", t.Count, t.Sum, t.Metric, t.Software, t.Version)
		s.send("client_values_max", t.Max, t.Metric, t.Software, t.Version)
	}
}
