package metrics_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/observe/metrics"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

// Failures are counted, but not included in the latency histograms.
func TestFailuresAreCountedButNotTimed(t *testing.T) {
	o := metrics.New()
	o.Connected("a:1", time.Second, errors.New("refused"))
	o.Exchanged(t.Context(), conn.Exchange{Address: "a:1", Key: wire.ProduceKey, Sent: 5, Err: errors.New("cut")})
	o.Sending(t.Context(), new(cluster.Record))(produce.Result{Topic: "letters", Err: errors.New("lost")})
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(o)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		got[f.GetName()] = f.GetMetric()[0].GetCounter().GetValue()
	}
	want := map[string]float64{
		"barnabas_conn_connect_failures_total": 1, "barnabas_conn_request_failures_total": 1, "barnabas_conn_sent_bytes_total": 5, "barnabas_conn_received_bytes_total": 0,
		"barnabas_produce_failures_total": 1,
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestRebalancesAreCounted(t *testing.T) {
	o, some := metrics.New(), make([]model.Partition, 3)
	consume.RebalanceObserver(o).Rebalanced(consume.Rebalance{Group: "castle", Assigned: some, Revoked: some[:2], Lost: some[:1], Took: 4 * time.Second})
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(o)
	families, err := registry.Gather()
	got := map[string]float64{}
	for _, f := range families {
		m := f.GetMetric()[0]
		got[f.GetName()] = m.GetCounter().GetValue() + m.GetHistogram().GetSampleSum()
	}
	want := map[string]float64{
		"barnabas_consume_partitions_assigned_total": 3, "barnabas_consume_partitions_revoked_total": 2,
		"barnabas_consume_partitions_lost_total": 1, "barnabas_consume_rebalance_seconds": 4,
	}
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%v, %v; want %v", got, err, want)
	}
}

func Example() {
	o := metrics.New()
	registry := prometheus.NewRegistry()
	registry.MustRegister(o)
	// A program would pass barnabas.Observer(o) to barnabas.Dial instead.

	o.Exchanged(context.Background(), conn.Exchange{Address: "127.0.0.1:9092", Key: wire.MetadataKey})
	families, err := registry.Gather()
	if err != nil {
		panic(err)
	}
	fmt.Println(families[0].GetName())
	// Output: barnabas_conn_received_bytes_total
}

func TestInvalidUTF8InLabels(t *testing.T) {
	o := metrics.New()
	o.Connected("\xff:1", time.Second, nil)
	o.Sending(t.Context(), new(cluster.Record))(produce.Result{Topic: "\xff", Err: errors.New("invalid topic")})
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(o)
	if _, err := registry.Gather(); err != nil {
		t.Error(err)
	}
}
