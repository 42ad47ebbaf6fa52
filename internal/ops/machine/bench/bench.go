// Package bench measures the throughput and latency of a broker, and the hardware limits of the machine that it runs on.
//
// Its tests are in internal/test/incident and tests/clients/dafka, and tests/bench runs it.
package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
)

// Options configure a measurement.
type Options struct {
	// Topic is the topic to use. If it is "", a temporary one is created with Partitions and Config, and deleted
	// afterwards unless Keep is set.
	Topic      string
	Partitions int
	Config     []dynconfig.Pair
	Keep       bool
	// Size is the size of a record value, Batch the total size of the values in a batch, and Bytes the total to
	// transfer.
	Size, Batch, Bytes int
	// Depth is the number of in-flight requests on each of Conns connections.
	Conns, Depth int
	Acks         string // "0", "1" or "all"
	// Latency is measured at Rate records per second for Seconds.
	Rate, Seconds float64
	// Pid is the process id of a broker on this machine whose CPU time and memory are measured, or 0.
	Pid int
	// Conn supplies the dialer and the TLS configuration, and Timeout limits the requests that prepare and clean up.
	Conn    conn.Options
	Timeout time.Duration
	// Dir is where [Raw] writes its files, and Fsync makes it measure durable writes.
	Dir   string
	Fsync bool
}

// Produce measures produce throughput with prebuilt batches.
func Produce(ctx context.Context, a *admin.Client, o *Options) (Result, error) {
	return run(ctx, a, o, "produce", (*load).produce)
}

// Consume measures fetch throughput. It fills a temporary topic first.
func Consume(ctx context.Context, a *admin.Client, o *Options) (Result, error) {
	return run(ctx, a, o, "consume", (*load).consume)
}

// Latency measures the end-to-end latency from producer to consumer at a fixed rate.
func Latency(ctx context.Context, a *admin.Client, o *Options) (Result, error) {
	return run(ctx, a, o, "latency", (*load).latency)
}

// run creates the topic if necessary, measures and cleans up.
func run(ctx context.Context, a *admin.Client, o *Options, what string, measure func(*load, context.Context) (Result, error)) (Result, error) {
	l, err := newLoad(ctx, a, *o, what)
	if err != nil {
		return Result{}, err
	}
	defer l.close()
	cpu, began := ProcessCPU(o.Pid), time.Now()
	r, err := measure(l, ctx)
	if err != nil {
		return Result{}, err
	}
	if r.Seconds == 0 {
		r.Seconds = time.Since(began).Seconds()
	}
	gb := float64(r.Bytes) / 1e9
	if r.QuantileMs == nil {
		r.MBps = gb * 1e3 / r.Seconds
	}
	if o.Pid != 0 && gb > 0 {
		r.BrokerCPU, r.BrokerMB = (ProcessCPU(o.Pid)-cpu)/gb, processRSS(o.Pid)
	}
	r.What = fmt.Sprintf("%s %d B, %d partitions", what, o.Size, l.partitions)
	return r, nil
}
