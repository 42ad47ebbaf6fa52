package traces_test

import (
	"context"
	"fmt"
	"testing"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/observe/traces"
	"github.com/barnabas-log/barnabas/record"
)

func parent(ctx context.Context) context.Context {
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{15: 1}, SpanID: trace.SpanID{7: 2}}))
}

// A record ends up with exactly one trace header, whatever headers it had.
func TestRecordGetsExactlyOneTraceHeader(t *testing.T) {
	f := func(headers ...record.Header) {
		t.Helper()
		r := cluster.Record{Headers: headers}
		traces.New(traces.Options{}).Sending(parent(t.Context()), &r)
		if len(r.Headers) != 1 || r.Headers[0].Key != "traceparent" || string(r.Headers[0].Value) != "00-00000000000000000000000000000001-0000000000000002-00" {
			t.Errorf("%s", r.Headers)
		}
	}
	f()
	f(record.Header{Key: "traceparent", Value: []byte("of before")})
}

func Example() {
	o := traces.New(traces.Options{Propagator: propagation.TraceContext{}})
	// A program would pass barnabas.Observer(o) to barnabas.Dial, and do this for each consumed record.
	r := cluster.Record{Headers: []record.Header{{Key: "traceparent", Value: []byte("00-00000000000000000000000000000001-0000000000000002-01")}}}
	ctx, span := o.Process(context.Background(), r)
	defer span.End()
	fmt.Println(trace.SpanContextFromContext(ctx).TraceID())
	// Output: 00000000000000000000000000000001
}
