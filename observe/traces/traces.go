// Package traces traces records from producer to consumer with OpenTelemetry.
package traces

import (
	"context"
	"net"
	"strconv"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
)

// Observer creates a span for each produced record and propagates it in the record's headers. It also creates one
// for each request that is made inside a span of the application. Pass it to barnabas.Observer.
type Observer struct {
	tracer    trace.Tracer
	carriedBy propagation.TextMapPropagator
}

// Options configure an Observer. The zero value is usable.
type Options struct {
	// Provider creates spans; nil means the global one of otel.SetTracerProvider.
	Provider trace.TracerProvider
	// Propagator injects and extracts headers; nil means W3C traceparent and baggage.
	Propagator propagation.TextMapPropagator
}

// New returns an observer.
func New(o Options) *Observer {
	if o.Provider == nil {
		o.Provider = otel.GetTracerProvider()
	}
	if o.Propagator == nil {
		o.Propagator = propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})
	}
	return &Observer{o.Provider.Tracer("github.com/barnabas-log/barnabas/observe/traces"), o.Propagator}
}

// headers adapts a record's headers to a propagator.
type headers struct{ of *cluster.Record }

func (h headers) Get(key string) string {
	for i := range h.of.Headers {
		if h.of.Headers[i].Key == key {
			return string(h.of.Headers[i].Value)
		}
	}
	return ""
}

func (h headers) Set(key, value string) {
	for i := range h.of.Headers {
		if h.of.Headers[i].Key == key {
			h.of.Headers[i].Value = []byte(value)
			return
		}
	}
	h.of.Headers = append(h.of.Headers, record.Header{Key: key, Value: []byte(value)})
}

func (h headers) Keys() []string {
	keys := make([]string, len(h.of.Headers))
	for i := range keys {
		keys[i] = h.of.Headers[i].Key
	}
	return keys
}

// Sending implements [produce.Observer]. The span ends when the record is acknowledged or fails.
func (o *Observer) Sending(ctx context.Context, r *cluster.Record) func(produce.Result) {
	ctx, span := o.tracer.Start(ctx, "send "+r.Topic, trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(
		semconv.MessagingSystemKafka, semconv.MessagingOperationTypeSend, semconv.MessagingOperationName("send"), semconv.MessagingDestinationName(r.Topic),
	))
	o.carriedBy.Inject(ctx, headers{r})
	return func(x produce.Result) {
		if x.Err != nil {
			span.RecordError(x.Err)
			span.SetStatus(codes.Error, x.Err.Error())
		} else {
			span.SetAttributes(semconv.MessagingDestinationPartitionID(strconv.Itoa(int(x.Partition))), semconv.MessagingKafkaOffset(int(x.Offset)))
		}
		span.End()
	}
}

// Process starts a span for processing a consumed record, as a child of the producer's span. The caller ends it.
func (o *Observer) Process(ctx context.Context, r cluster.Record) (context.Context, trace.Span) {
	return o.tracer.Start(o.carriedBy.Extract(ctx, headers{&r}), "process "+r.Topic, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(
		semconv.MessagingSystemKafka, semconv.MessagingOperationTypeProcess, semconv.MessagingOperationName("process"), semconv.MessagingDestinationName(r.Topic),
		semconv.MessagingDestinationPartitionID(strconv.Itoa(int(r.Partition))), semconv.MessagingKafkaOffset(int(r.Offset)),
	))
}

// Connected implements [conn.Observer]. Connections are not traced.
func (o *Observer) Connected(string, time.Duration, error) {}

// Exchanged implements [conn.Observer]. Background requests, such as fetches, have no parent span and are not
// traced.
func (o *Observer) Exchanged(ctx context.Context, e conn.Exchange) {
	if !trace.SpanFromContext(ctx).IsRecording() {
		return
	}
	host, _, _ := net.SplitHostPort(e.Address)
	end := time.Now()
	_, span := o.tracer.Start(ctx, e.Key.String(), trace.WithSpanKind(trace.SpanKindClient), trace.WithTimestamp(end.Add(-e.Took)), trace.WithAttributes(
		semconv.MessagingSystemKafka, semconv.ServerAddress(host),
	))
	if e.Err != nil {
		span.RecordError(e.Err)
		span.SetStatus(codes.Error, e.Err.Error())
	}
	span.End(trace.WithTimestamp(end))
}
