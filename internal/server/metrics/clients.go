package metrics

import (
	"github.com/barnabas-log/barnabas/internal/server/clientmetrics"
)

func clientMetrics() []metric {
	labels := []string{"metric", "software", "version"}
	return []metric{
		{"client_pushes_total", counter, "Pushes of client metrics (KIP-714). None although there are subscriptions: the clients have enable.metrics.push=false, or match none.", nil},
		{"client_push_bytes_total", counter, "Bytes of those pushes. Many: raise interval.ms of the subscriptions, or subscribe to less.", nil},
		{"client_push_seconds", secondsHistogram, "Time to read a push and add it up. Long: clients push too much at once, so subscribe to less.", nil},
		{"client_pushes_malformed_total", counter, "Pushes that could not be read. The client library that sends them has a bug.", nil},
		{"client_throttled_total", counter, "Requests of telemetry that came before the push interval was over. A client that does not wait has a bug.", nil},
		{"client_unknown_subscription_total", counter, "Pushes for a subscription that has changed: the client requests it again. If it stays high: something changes subscriptions all the time.", nil},
		{"client_instances", gauge, "Client instances that asked for a subscription lately. If 0 although there are clients: they are older than KIP-714, or have enable.metrics.push=false.", nil},
		{"client_points_dropped_total", counter, "Data points that found no place, because clients push too many different metrics: subscribe to fewer.", nil},
		{"client_points_unasked_total", counter, "Data points that no subscription asks for. If it rises: a client library pushes more than it was told to, or a subscription has just changed.", nil},
		{"client_counts_total", counter, "Counters that clients push, added up over all clients by metric and by their software. The metric says what it is (KIP-714 lists them).", labels},
		{"client_values", summary, "Values that clients push: their sum and how many. The rate of the sum divided by the rate of the count is the mean over clients and time. Values below 0, by which clients say never, are left out.", labels},
		{"client_values_max", gauge, "The greatest of these values in the last 5 to 10 minutes. Far above the mean, one client is in trouble: look at its own metrics.", labels},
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
