// Package barnabas is a client for Kafka, Redpanda and Barnabas:
//
//	cl, err := barnabas.Dial(ctx, "127.0.0.1:9092")
//	err = cl.Produce(ctx, barnabas.Record{Topic: "letters", Value: []byte("Dear K.")})
//	for rec, err := range cl.Consume(ctx, "letters", barnabas.Group("castle")) { … }
//
// It ties smaller packages together, each of which is useful alone: conn is one connection,
// cluster finds the broker for a request, produce, consume and admin do what their names say,
// group is how members of a group agree, record and wire are the bytes.
package barnabas

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
	"weak"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/sasl"
)

type (
	// Record is a record and its place.
	Record = cluster.Record
	// Header is one of a record's headers.
	Header = record.Header
)

// Client talks to one cluster. Its methods may be called by many goroutines at once.
type Client struct {
	cluster   *cluster.Map
	observers []conn.Observer
	mu        struct {
		sync.Mutex
		closed   bool
		producer *produce.Producer // of Produce, nil before the first record
		// producers are flushed by Close. A producer with buffered records is kept alive by its goroutines or its linger timer,
		// so weak pointers lose nothing, and producers that the program has dropped do not pile up.
		producers []weak.Pointer[produce.Producer]
	}
}

// closePatience is how long Close waits for buffered records.
const closePatience = 10 * time.Second

// Dial connects to a cluster by the address of one of its brokers, host:port, or of several,
// separated by commas. It returns when one of them has said which brokers there are.
func Dial(ctx context.Context, address string, options ...DialOption) (*Client, error) {
	var seeds []string
	for a := range strings.SplitSeq(address, ",") {
		if a = strings.TrimSpace(a); a == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(a); err != nil {
			return nil, fmt.Errorf("barnabas: address %q: want host:port", a)
		}
		seeds = append(seeds, a)
	}
	var o conn.Options
	for _, set := range options {
		set(&o)
	}
	o.Dial = naming(o.Dial, seeds)
	m := cluster.New(seeds, func(a string) cluster.Conn { return conn.New(a, o) })
	if _, err := m.Nodes(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("barnabas: %w", err), m.Close())
	}
	return &Client{cluster: m, observers: o.Observers}, nil
}

// DialOption changes how [Dial] connects.
type DialOption func(*conn.Options)

// ClientID is the name by which brokers know the program in logs and quotas.
func ClientID(id string) DialOption { return func(o *conn.Options) { o.ClientID = id } }

// TLS encrypts connections. An empty configuration trusts the authorities that the system knows.
func TLS(config *tls.Config) DialOption { return func(o *conn.Options) { o.TLS = config } }

// SASL proves who the program is: sasl.ScramSHA512(user, password), for one.
func SASL(m sasl.Mechanism) DialOption { return func(o *conn.Options) { o.SASL = m } }

// Observe tells a function of each exchange with a broker, for logs, metrics and traces.
func Observe(f func(conn.Exchange)) DialOption { return func(o *conn.Options) { o.Observe = f } }

// Observer is told what the client does, for logs, metrics and traces: of connections and exchanges,
// and, where it is a [produce.Observer] or a [consume.Observer] as well, of the records of all
// producers and consumers that the client makes. It may be given several times.
func Observer(o conn.Observer) DialOption {
	return func(c *conn.Options) { c.Observers = append(c.Observers, o) }
}

// Dialer opens connections instead of TCP, through a proxy for one.
func Dialer(dial func(ctx context.Context, address string) (net.Conn, error)) DialOption {
	return func(o *conn.Options) { o.Dial = dial }
}

// naming says more about an address that cannot be reached if a broker gave it: programs look for
// the mistake in the address that they know.
func naming(dial func(context.Context, string) (net.Conn, error), seeds []string) func(context.Context, string) (net.Conn, error) {
	if dial == nil {
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		c, err := dial(ctx, address)
		if err != nil && !slices.Contains(seeds, address) {
			err = fmt.Errorf("%w: a broker gave this address for clients: change its advertised.listeners to one that they can reach", err)
		}
		return c, err
	}
}

// Produce writes records, and returns when all are stored. An error that is a *produce.Failed
// says which are not. The topics may have to be made first, which brokers do if their
// auto.create.topics.enable is set.
func (c *Client) Produce(ctx context.Context, records ...Record) error {
	c.mu.Lock()
	if c.mu.closed {
		c.mu.Unlock()
		return produce.ErrClosed
	}
	if c.mu.producer == nil {
		c.mu.producer = c.newProducerLocked(produce.Options{})
	}
	p := c.mu.producer
	c.mu.Unlock()
	return p.Produce(ctx, records...)
}

// Producer is for programs that do not wait for each record, compress, or write transactions.
// Close it to choose how long to wait for buffered records; otherwise [Client.Close] does.
func (c *Client) Producer(o produce.Options) *produce.Producer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newProducerLocked(o)
}

func (c *Client) newProducerLocked(o produce.Options) *produce.Producer {
	o.Observers = observing(c, o.Observers)
	p := produce.New(c.cluster, o)
	c.mu.producers = slices.DeleteFunc(c.mu.producers, func(w weak.Pointer[produce.Producer]) bool { return w.Value() == nil })
	c.mu.producers = append(c.mu.producers, weak.Make(p))
	return p
}

// Consumer is for programs that commit by themselves, seek, or read many topics. It is the
// caller's to close, before the client.
func (c *Client) Consumer(o consume.Options) *consume.Consumer {
	o.Observers = observing(c, o.Observers)
	return consume.New(c.cluster, o)
}

// observing adds those of the client's observers that are also told of records.
func observing[O any](c *Client, list []O) []O {
	list = slices.Clip(list)
	for _, x := range c.observers {
		if o, ok := x.(O); ok {
			list = append(list, o)
		}
	}
	return list
}

// ConsumeOption changes how [Client.Consume] reads. Any field can be set by a function.
type ConsumeOption func(*consume.Options)

// Group shares the topic with all others who read it as that group, and goes on where the group
// has come.
func Group(name string) ConsumeOption { return func(o *consume.Options) { o.Group = name } }

// From says where to begin what the group, if there is one, has not read yet: consume.Earliest,
// which is the default, consume.Latest or consume.Since(time).
func From(start consume.Start) ConsumeOption { return func(o *consume.Options) { o.Start = start } }

// Committed leaves out records of transactions that are open or were aborted.
func Committed() ConsumeOption {
	return func(o *consume.Options) { o.Isolation = consume.ReadCommitted }
}

// Consume goes over the records of a topic as they come, until ctx ends or the loop is left.
// Errors that pass are given, too, and it goes on after them.
//
// A record is done when the loop asks for the next one, and then its group will not get it again.
// That at which the loop is left, by a return for an error or a break, is not done.
func (c *Client) Consume(ctx context.Context, topic string, options ...ConsumeOption) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		o := consume.Options{Topics: []string{topic}}
		for _, set := range options {
			set(&o)
		}
		reader := c.Consumer(o)
		defer func() {
			end, cancel := context.WithTimeout(context.WithoutCancel(ctx), closePatience)
			defer cancel()
			_ = reader.Close(end) // What could not be committed is given again.
		}()
		for r, err := range reader.Records(ctx) {
			if yield(r, err) {
				continue
			}
			if err == nil {
				_ = reader.Seek(model.Partition{Topic: r.Topic, Index: r.Partition}, r.Offset) // Unless it went to another member.
			}
			return
		}
	}
}

// Admin changes and describes the cluster.
func (c *Client) Admin() *admin.Client { return admin.New(c.cluster) }

// Cluster is for requests that none of the packages makes.
func (c *Client) Cluster() *cluster.Map { return c.cluster }

// Close closes the producers that are still open, and then all connections. It waits up to ten seconds for buffered records,
// and returns an error if some have no outcome by then. Close consumers before the client.
func (c *Client) Close() error {
	c.mu.Lock()
	var producers []*produce.Producer
	for _, w := range c.mu.producers {
		if p := w.Value(); p != nil {
			producers = append(producers, p)
		}
	}
	c.mu.producer, c.mu.producers, c.mu.closed = nil, nil, true
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), closePatience)
	defer cancel()
	errs := make([]error, len(producers))
	var closing sync.WaitGroup
	for i, p := range producers {
		closing.Go(func() { errs[i] = p.Close(ctx) })
	}
	closing.Wait()
	return errors.Join(append(errs, c.cluster.Close())...)
}
