// Package proxy relays a Kafka connection, and lets a handler answer, change or drop each exchange. It keeps requests pipelined
// and responses in order. It does not know which faults there are.
package proxy

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// Handler decides what happens to a request. A connection calls it for one request at a time. Frames that cannot be decoded,
// such as raw SASL tokens, bypass it.
type Handler func(wire.RequestHeader, wire.Request) Plan

// Plan says what happens to a request. The zero value relays it and its response.
type Plan struct {
	// Withhold keeps the request from the broker. The client gets Response, unless that is nil.
	Withhold bool
	Response wire.Response
	// Changed means that the handler has modified the request.
	Changed bool
	// Hangup closes the connection once the earlier responses are delivered.
	Hangup bool
	// Intercept, if not nil, sees the broker's response, and may modify it or wait. An error closes the connection. It runs
	// concurrently with the handler of later requests.
	Intercept func(ctx context.Context, r *Response) error
}

// Response is a broker's response on its way to the client.
type Response struct {
	Body    wire.Response
	Arrived time.Time
	// Changed must be set if Body was modified.
	Changed bool
}

const (
	// maxInFlight is the number of pipelined requests, and of undelivered responses, at which the proxy stops reading.
	maxInFlight = 64
	// maxFrame is above Kafka's default limit of 100 MiB, and below the size that the first bytes of TLS or HTTP would mean.
	maxFrame = 256 << 20
)

var errHangup = errors.New("proxy: the handler has closed the connection")

// exchange is a request that awaits its turn among the responses.
type exchange struct {
	Plan
	header wire.RequestHeader
	empty  wire.Response // What the response is decoded into.
}

type arrival struct {
	frame []byte
	at    time.Time
}

type relay struct {
	client, broker net.Conn
	exchanges      chan exchange
	arrivals       chan arrival
}

// Run relays until ctx ends or a side closes, and then closes both. With a nil handler it relays bytes of any protocol.
func Run(ctx context.Context, client, broker net.Conn, handle Handler) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	defer running.Wait()
	if handle == nil {
		running.Go(func() { defer cancel(); _, _ = io.Copy(broker, client) })
		running.Go(func() { defer cancel(); _, _ = io.Copy(client, broker) })
	} else {
		r := &relay{client, broker, make(chan exchange, maxInFlight), make(chan arrival, maxInFlight)}
		running.Go(func() {
			if clientLeft := r.sendRequests(ctx, handle); clientLeft {
				cancel()
			}
		})
		running.Go(func() { r.readResponses(ctx) })
		running.Go(func() { defer cancel(); r.deliverResponses(ctx) })
	}
	<-ctx.Done()
	_ = broker.Close()
	_ = client.Close()
}

func (r *relay) sendRequests(ctx context.Context, handle Handler) (clientLeft bool) {
	for {
		frame, err := readFrame(r.client)
		if err != nil {
			return true
		}
		x, frame, responds := plan(frame, handle)
		// A response must find its exchange in the queue, but a hangup must not overtake its request.
		if responds && !x.Hangup && !send(ctx, r.exchanges, x) {
			return false
		}
		if !x.Withhold {
			if _, err := r.broker.Write(frame); err != nil {
				return false
			}
		}
		if x.Hangup {
			send(ctx, r.exchanges, x)
			return false
		}
	}
}

// plan consults the handler. It returns the frame for the broker, and whether the client gets a response.
func plan(frame []byte, handle Handler) (x exchange, forward []byte, responds bool) {
	// The request aliases what it is decoded from, and a handler may keep or modify it.
	reader := wire.NewReader(bytes.Clone(frame[wire.FrameSizeBytes:]))
	header, err := wire.ReadRequestHeader(reader)
	if err != nil {
		return x, frame, true
	}
	request, err := wire.ReadRequest(reader, header)
	if err != nil {
		return x, frame, true
	}
	x = exchange{handle(header, request), header, request.NewResponse()}
	if x.Changed && !x.Withhold {
		if frame, err = wire.AppendRequest(nil, header, request); err != nil {
			x.Plan = Plan{Withhold: true, Hangup: true}
		}
	}
	if x.Withhold {
		return x, nil, x.Response != nil
	}
	return x, frame, HasResponse(request)
}

// HasResponse reports whether a broker responds to a request. It does not to Produce with acks=0.
func HasResponse(q wire.Request) bool {
	produce, ok := q.(*wire.ProduceRequest)
	return !ok || produce.Acks != 0
}

func (r *relay) readResponses(ctx context.Context) {
	defer close(r.arrivals)
	for {
		frame, err := readFrame(r.broker)
		if err != nil || !send(ctx, r.arrivals, arrival{frame, time.Now()}) {
			return
		}
	}
}

func (r *relay) deliverResponses(ctx context.Context) {
	// The loop also receives from arrivals while it is idle, because it has to notice when the broker hangs up.
	var next arrival
	for arrivals := r.arrivals; ; {
		var x exchange
		select {
		case x = <-r.exchanges:
		case next = <-arrivals:
			if arrivals = nil; next.frame == nil {
				return
			}
			continue
		case <-ctx.Done():
			return
		}
		var own arrival
		if !x.Withhold && !x.Hangup {
			if own = next; arrivals != nil {
				own = <-arrivals
			}
			arrivals = r.arrivals
		}
		frame, err := x.respond(ctx, own)
		if err != nil {
			return
		}
		if _, err := r.client.Write(frame); err != nil {
			return
		}
	}
}

// respond returns the frame for the client.
func (x *exchange) respond(ctx context.Context, a arrival) ([]byte, error) {
	h := x.header
	switch {
	case x.Hangup:
		return nil, errHangup
	case x.Withhold:
		return wire.AppendResponse(nil, h.Version, h.CorrelationID, x.Response)
	case a.frame == nil:
		return nil, io.EOF
	case x.Intercept == nil:
		return a.frame, nil
	}
	reader, r := wire.NewReader(a.frame[wire.FrameSizeBytes:]), Response{Body: x.empty, Arrived: a.at}
	if _, err := wire.ReadResponseHeader(reader, h.Key, h.Version); err != nil {
		return nil, err
	}
	if err := r.Body.ReadFrom(reader, h.Version); err != nil {
		return nil, err
	}
	if err := x.Intercept(ctx, &r); err != nil || !r.Changed {
		return a.frame, err
	}
	return wire.AppendResponse(nil, h.Version, h.CorrelationID, r.Body)
}

func send[T any](ctx context.Context, to chan<- T, value T) bool {
	select {
	case to <- value:
		return true
	case <-ctx.Done():
		return false
	}
}

// readFrame returns a frame with its size. It allocates only as the bytes arrive.
func readFrame(from io.Reader) ([]byte, error) {
	var frame bytes.Buffer
	if _, err := io.CopyN(&frame, from, wire.FrameSizeBytes); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(frame.Bytes())
	if size > maxFrame {
		return nil, errors.New("proxy: the frame is too large")
	}
	_, err := io.CopyN(&frame, from, int64(size))
	return frame.Bytes(), err
}
