// Package clientmetrics implements the broker side of client metrics (KIP-714): subscriptions, push intervals, and
// the aggregation of pushed metrics.
//
// It is a state machine without I/O. [Clients] caches recently active client instances and handles their requests.
// [ReadMetrics] decodes pushes, which are OpenTelemetry protobuf. [Totals] aggregates them by metric and client
// software, never by client. All input is untrusted, and all state is bounded.
//
// The package must not depend on connections, compression or the metrics exporter.
package clientmetrics
