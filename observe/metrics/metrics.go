// Package metrics exports a client's metrics to Prometheus.
package metrics

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/produce"
)

// Observer counts connections, requests, records and rebalances. Pass it to barnabas.Observer and register it with a
// [prometheus.Registerer].
type Observer struct {
	connects, connectFailures, failures, sent, received *prometheus.CounterVec
	took                                                *prometheus.HistogramVec
	stored                                              *prometheus.HistogramVec
	lost, given, givenBytes                             *prometheus.CounterVec
	assigned, revoked, lostPartitions                   *prometheus.CounterVec
	rebalances                                          *prometheus.HistogramVec
}

// New returns an observer.
func New() *Observer {
	counter := func(name, help string, label string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "barnabas_" + name, Help: help}, []string{label})
	}
	histogram := func(name, help, label string) *prometheus.HistogramVec {
		return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "barnabas_" + name, Help: help, Buckets: prometheus.ExponentialBuckets(0.0005, 4, 10)}, []string{label})
	}
	return &Observer{
		connects:        counter("conn_connects_total", "Connections established. A high rate means that something between client and broker closes them.", "peer"),
		connectFailures: counter("conn_connect_failures_total", "Failed connection attempts. Check that the broker is running and its address is reachable.", "peer"),
		failures:        counter("conn_request_failures_total", "Requests that got no response. Check the network and the broker's log.", "request"),
		sent:            counter("conn_sent_bytes_total", "Bytes sent.", "peer"),
		received:        counter("conn_received_bytes_total", "Bytes received.", "peer"),
		took:            histogram("conn_request_seconds", "Request latency. High values mean a slow broker or network; Fetch also includes the wait for records.", "request"),
		stored:          histogram("produce_record_seconds", "Time until a record is acknowledged. If it is high, check conn_request_seconds for Produce, or whether the application produces faster than the brokers accept.", "topic"),
		lost:            counter("produce_failures_total", "Records that failed to be produced. The application receives the error.", "topic"),
		given:           counter("consume_records_total", "Records delivered to the application.", "topic"),
		givenBytes:      counter("consume_bytes_total", "Key and value bytes delivered to the application.", "topic"),
		assigned:        counter("consume_partitions_assigned_total", "Partitions that the group assigned to this client. A steady rate means that members keep joining and leaving.", "group"),
		revoked:         counter("consume_partitions_revoked_total", "Partitions that this client handed over in a rebalance or when it left.", "group"),
		lostPartitions:  counter("consume_partitions_lost_total", "Partitions lost without a commit, so that records are repeated. Check for slow processing or an unreachable coordinator.", "group"),
		rebalances:      histogram("consume_rebalance_seconds", "Time that a change of the assignment spent on handlers, callbacks and the commit.", "group"),
	}
}

func (o *Observer) all() []prometheus.Collector {
	return []prometheus.Collector{
		o.connects, o.connectFailures, o.failures, o.sent, o.received, o.took, o.stored, o.lost, o.given, o.givenBytes,
		o.assigned, o.revoked, o.lostPartitions, o.rebalances,
	}
}

// Describe implements [prometheus.Collector].
func (o *Observer) Describe(to chan<- *prometheus.Desc) {
	for _, c := range o.all() {
		c.Describe(to)
	}
}

// Collect implements [prometheus.Collector].
func (o *Observer) Collect(to chan<- prometheus.Metric) {
	for _, c := range o.all() {
		c.Collect(to)
	}
}

// Connected implements [conn.Observer].
func (o *Observer) Connected(address string, _ time.Duration, err error) {
	if err != nil {
		o.connectFailures.WithLabelValues(label(address)).Inc()
		return
	}
	o.connects.WithLabelValues(label(address)).Inc()
}

// Exchanged implements [conn.Observer].
func (o *Observer) Exchanged(_ context.Context, e conn.Exchange) {
	o.sent.WithLabelValues(label(e.Address)).Add(float64(e.Sent))
	o.received.WithLabelValues(label(e.Address)).Add(float64(e.Received))
	if e.Err != nil {
		o.failures.WithLabelValues(e.Key.String()).Inc()
		return
	}
	o.took.WithLabelValues(e.Key.String()).Observe(e.Took.Seconds())
}

// Sending implements [produce.Observer].
func (o *Observer) Sending(context.Context, *cluster.Record) func(produce.Result) {
	began := time.Now()
	return func(r produce.Result) {
		if r.Err != nil {
			o.lost.WithLabelValues(label(r.Topic)).Inc()
			return
		}
		o.stored.WithLabelValues(label(r.Topic)).Observe(time.Since(began).Seconds())
	}
}

// Given implements [consume.Observer].
func (o *Observer) Given(records []cluster.Record) {
	for len(records) > 0 { // Records of one topic are adjacent.
		topic, n, bytes := records[0].Topic, 0, 0
		for n < len(records) && records[n].Topic == topic {
			bytes += len(records[n].Key) + len(records[n].Value)
			n++
		}
		o.given.WithLabelValues(label(topic)).Add(float64(n))
		o.givenBytes.WithLabelValues(label(topic)).Add(float64(bytes))
		records = records[n:]
	}
}

// Rebalanced implements [consume.RebalanceObserver].
func (o *Observer) Rebalanced(r consume.Rebalance) {
	group := label(r.Group)
	o.assigned.WithLabelValues(group).Add(float64(len(r.Assigned)))
	o.revoked.WithLabelValues(group).Add(float64(len(r.Revoked)))
	o.lostPartitions.WithLabelValues(group).Add(float64(len(r.Lost)))
	o.rebalances.WithLabelValues(group).Observe(r.Took.Seconds())
}

// lag collects a consumer's lag.
type lag struct {
	of   *consume.Consumer
	desc *prometheus.Desc
}

// Lag returns a collector for the lag of each of a consumer's partitions. Several consumers in one program need
// distinct labels; see [prometheus.WrapRegistererWith].
func Lag(of *consume.Consumer) prometheus.Collector {
	const help = "Consumer lag: available records not yet delivered to the application. If it grows, add group members or speed up processing."
	return &lag{of, prometheus.NewDesc("barnabas_consume_lag_records", help, []string{"topic", "partition"}, nil)}
}

func (l *lag) Describe(to chan<- *prometheus.Desc) { to <- l.desc }

func (l *lag) Collect(to chan<- prometheus.Metric) {
	for _, p := range l.of.Assignment() {
		if n, ok := l.of.Lag(p); ok {
			to <- prometheus.MustNewConstMetric(l.desc, prometheus.GaugeValue, float64(n), p.Topic, strconv.Itoa(int(p.Index)))
		}
	}
}

// label replaces invalid UTF-8 in a name from the program or a broker, on which the Prometheus client would panic.
func label(name string) string { return strings.ToValidUTF8(name, "\uFFFD") }
