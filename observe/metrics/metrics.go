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

// Observer counts connections, requests and records. Pass it to barnabas.Observer and register it with a
// [prometheus.Registerer].
type Observer struct {
	connects, connectFailures, failures, sent, received *prometheus.CounterVec
	took                                                *prometheus.HistogramVec
	stored                                              *prometheus.HistogramVec
	lost, given, givenBytes                             *prometheus.CounterVec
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
		connects:        counter("conn_connects_total", "Connections that were made. Many: something between program and broker ends them.", "peer"),
		connectFailures: counter("conn_connect_failures_total", "Connections that could not be made. Look whether the broker runs, and whether its address can be reached.", "peer"),
		failures:        counter("conn_request_failures_total", "Requests without an answer. Look at the network and the broker's log.", "request"),
		sent:            counter("conn_sent_bytes_total", "Bytes that were sent.", "peer"),
		received:        counter("conn_received_bytes_total", "Bytes that were received.", "peer"),
		took:            histogram("conn_request_seconds", "Time from request to answer. High: the broker or the way to it is slow; Fetch waits for records.", "request"),
		stored:          histogram("produce_record_seconds", "Time until a record was stored. High: look at conn_request_seconds of Produce, or the program sends more than brokers take.", "topic"),
		lost:            counter("produce_failures_total", "Records that were not stored. The program is told why.", "topic"),
		given:           counter("consume_records_total", "Records that the program got.", "topic"),
		givenBytes:      counter("consume_bytes_total", "Bytes of their keys and values.", "topic"),
	}
}

func (o *Observer) all() []prometheus.Collector {
	return []prometheus.Collector{o.connects, o.connectFailures, o.failures, o.sent, o.received, o.took, o.stored, o.lost, o.given, o.givenBytes}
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

// lag collects a consumer's lag.
type lag struct {
	of   *consume.Consumer
	desc *prometheus.Desc
}

// Lag returns a collector for the lag of each of a consumer's partitions. Several consumers in one program need
// distinct labels; see [prometheus.WrapRegistererWith].
func Lag(of *consume.Consumer) prometheus.Collector {
	const help = "Records that are there and were not given to the program yet. It grows: start more members, or look at what takes them so long."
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
