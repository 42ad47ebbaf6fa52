package bench

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/lib/tlsname"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// These are the API versions that the load generator uses. All recent Kafka releases support them.
const (
	benchProduceVersion = 9
	benchFetchVersion   = 12
)

// The limits of a fetch, for each partition and in all.
const (
	partitionFetchBytes = 1 << 20
	fetchBytes          = 16 << 20
)

// load is a load generator. It sends prebuilt requests over its own connections, so that client cost is negligible
// and the result measures the brokers.
type load struct {
	Options
	admin      *admin.Client
	cluster    admin.Cluster
	created    bool
	shares     []connectionShare // One per connection.
	partitions int
	ends       []int64 // Log end offsets before the run.
	acksCode   int16
	batchBytes []byte
	perBatch   int
}

func newLoad(ctx context.Context, a *admin.Client, f Options, what string) (*load, error) {
	l := &load{Options: f, admin: a, cluster: a.Cluster(), partitions: f.Partitions}
	if f.Size < 8 || f.Batch < 1 || f.Conns < 1 || f.Depth < 1 || f.Partitions < 1 {
		return nil, misuse.Errorf("--size takes at least 8, --batch, --connections, --depth and --partitions at least 1")
	}
	if f.Conn.SASL != nil {
		return nil, misuse.Errorf("bench does not support SASL: use a listener without authentication")
	}
	switch f.Acks {
	case "0", "1":
		l.acksCode = int16(f.Acks[0] - '0')
	case "all", "-1":
		l.acksCode = -1
	default:
		return nil, misuse.Errorf("--acks: want 0, 1 or all, not %q", f.Acks)
	}
	var err error
	if l.batchBytes, l.perBatch, err = makeBatch(f.Size, f.Batch); err != nil {
		return nil, err
	}
	if err := l.prepare(ctx); err != nil {
		l.close()
		return nil, err
	}
	if what == "consume" && l.created {
		if _, err := l.produce(ctx); err != nil {
			l.close()
			return nil, err
		}
	}
	return l, nil
}

// connectionShare is the work of one connection. The partitions that one broker leads are divided among total
// connections, and number is the index of this connection.
type connectionShare struct {
	address       string
	partitions    []int
	number, total int
	options       conn.Options // Only TLS and Dial apply.
}

// ownPartitions returns the partitions that only this connection handles.
func (s *connectionShare) ownPartitions() (own []int) {
	for i := s.number; i < len(s.partitions); i += s.total {
		own = append(own, s.partitions[i])
	}
	return own
}

// prepare creates the topic and finds the brokers.
func (l *load) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.Timeout)
	defer cancel()
	if l.Topic == "" {
		if err := l.createTopic(ctx); err != nil {
			return err
		}
	}
	return cluster.Retry(ctx, func() error {
		t, err := l.cluster.Topic(ctx, l.Topic)
		if err != nil {
			return err
		}
		l.partitions, l.ends = len(t.Partitions), make([]int64, len(t.Partitions))
		if err := l.assignPartitions(ctx); err != nil {
			l.cluster.Forget(l.Topic)
			return err
		}
		return nil
	})
}

// assignPartitions divides the partitions among the connections. Each leader gets at least one connection.
func (l *load) assignPartitions(ctx context.Context) error {
	var leaders []cluster.Broker
	led := map[cluster.Broker][]int{}
	for i := range l.partitions {
		b, err := l.cluster.Leader(ctx, l.Topic, int32(i))
		if err != nil {
			return err
		}
		if led[b] == nil {
			leaders = append(leaders, b)
		}
		led[b] = append(led[b], i)
	}
	l.shares = make([]connectionShare, max(l.Conns, len(leaders)))
	for i := range l.shares {
		at := i % len(leaders)
		b := leaders[at]
		l.shares[i] = connectionShare{b.(interface{ Address() string }).Address(), led[b], i / len(leaders), (len(l.shares) - at + len(leaders) - 1) / len(leaders), l.Conn}
	}
	return l.awaitLeaders(ctx)
}

// awaitLeaders checks that the leaders serve their partitions. A topic can appear in metadata before its leaders are
// ready.
func (l *load) awaitLeaders(ctx context.Context) error {
	ends, err := l.admin.Once().ListOffsets(ctx, admin.OffsetQuery{Timestamp: lookup.Latest}, lookup.FirstPartitions(l.Topic, l.partitions)...)
	for p, end := range ends {
		l.ends[p.Index] = int64(end)
	}
	return adminerr.Cause(err)
}

func (l *load) createTopic(ctx context.Context) error {
	l.Topic = fmt.Sprintf("barnabas-bench-%d", time.Now().UnixNano())
	topic := admin.NewTopic{Name: l.Topic, Partitions: int32(l.partitions), Replicas: 1, Config: map[string]string{}}
	for _, c := range l.Config {
		topic.Config[c.Key] = c.Value
	}
	err := l.admin.Once().CreateTopics(ctx, topic)
	l.created = err == nil
	return adminerr.Cause(err)
}

// close deletes what the run created. A leftover topic only costs disk space.
func (l *load) close() {
	if l.created && !l.Keep {
		ctx, cancel := context.WithTimeout(context.Background(), l.Timeout)
		defer cancel()
		_ = l.admin.Once().DeleteTopics(ctx, l.Topic)
	}
}

// makeBatch builds one batch of random letters.
func makeBatch(size, bytes int) ([]byte, int, error) {
	value := make([]byte, size)
	for i := range value {
		value[i] = byte('a' + rand.IntN(26))
	}
	b := record.NewBuilder(record.BuilderOptions{})
	for range max(1, bytes/size) {
		if err := b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: value}); err != nil {
			return nil, 0, err
		}
	}
	out, _, err := b.Build(nil)
	return out, int(b.Count()), err
}

// rawConn is a connection that exchanges raw protocol frames.
type rawConn struct {
	net.Conn
	in []byte
}

func (s *connectionShare) dial(ctx context.Context) (*rawConn, error) {
	dial := s.options.Dial
	if dial == nil {
		dial = dialTCP
	}
	c, err := dial(ctx, s.address)
	if err == nil && s.options.TLS != nil {
		host, _, _ := net.SplitHostPort(s.address)
		c = tls.Client(c, tlsname.ForHost(s.options.TLS, host))
	}
	return &rawConn{Conn: c}, err
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// receive reads a response body into a buffer that the next call reuses.
func (c *rawConn) receive(key wire.Key, version int16) (*wire.Reader, error) {
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint32(size[:]))
	if n > 1<<30 {
		return nil, fmt.Errorf("invalid response of %d bytes", n)
	}
	c.in = slices.Grow(c.in[:0], n)[:n]
	if _, err := io.ReadFull(c, c.in); err != nil {
		return nil, err
	}
	r := wire.NewReader(c.in)
	_, err := wire.ReadResponseHeader(r, key, version)
	return r, err
}

// produceRequest makes q the request for one batch.
func (l *load) produceRequest(q *wire.ProduceRequest, partition int, batch []byte) {
	q.Reset()
	q.Acks, q.TimeoutMs = l.acksCode, 30_000
	t := wire.Extend(&q.TopicData)
	t.Name = l.Topic
	p := wire.Extend(&t.PartitionData)
	p.Index, p.Records = int32(partition), batch
}

func (l *load) produceFrame(partition int) ([]byte, error) {
	q := wire.NewProduceRequest()
	l.produceRequest(q, partition, l.batchBytes)
	return wire.AppendRequest(nil, wire.RequestHeader{Version: benchProduceVersion, ClientID: new("barnabas-bench")}, q)
}

// checkProduce applies the check of the connection options, which the load's own connections would bypass.
func (l *load) checkProduce() error {
	if l.Conn.Check == nil {
		return nil
	}
	return l.Conn.Check(wire.NewProduceRequest())
}

// produce sends batches to the partitions in turn.
func (l *load) produce(ctx context.Context) (Result, error) {
	if err := l.checkProduce(); err != nil {
		return Result{}, err
	}
	batches := int64(l.Bytes) / int64(l.perBatch*l.Size)
	var left atomic.Int64
	left.Store(batches)
	err := l.parallel(func(s *connectionShare) error { return l.produceOn(ctx, s, &left) })
	return Result{Records: batches * int64(l.perBatch), Bytes: batches * int64(l.perBatch*l.Size)}, err
}

// parallel runs one function per connection.
func (l *load) parallel(run func(*connectionShare) error) error {
	errs := make([]error, len(l.shares))
	parallel.For(len(errs), len(errs), func(i int) { errs[i] = run(&l.shares[i]) })
	return errors.Join(errs...)
}

// maxPrebuiltFrames is the largest partition count for which requests are prebuilt.
const maxPrebuiltFrames = 64

func (l *load) produceOn(ctx context.Context, s *connectionShare, left *atomic.Int64) error {
	c, err := s.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	slots, done := make(chan struct{}, l.Depth), make(chan error, 1)
	go func() { done <- l.readAcks(c, slots) }()
	frames := map[int][]byte{}
	for k := s.number; left.Add(-1) >= 0; k += s.total {
		partition := s.partitions[k%len(s.partitions)]
		f := frames[partition]
		if f == nil {
			if f, err = l.produceFrame(partition); err != nil {
				break
			}
			if len(frames) < maxPrebuiltFrames {
				frames[partition] = f
			}
		}
		if _, err = c.Write(f); err != nil {
			break
		}
		select {
		case slots <- struct{}{}:
		case err = <-done:
			return err
		}
	}
	close(slots)
	return errors.Join(err, <-done)
}

// readAcks reads one response per slot.
func (l *load) readAcks(c *rawConn, slots <-chan struct{}) error {
	r := wire.NewProduceResponse()
	for range slots {
		if l.acksCode == 0 {
			continue
		}
		in, err := c.receive(wire.ProduceKey, benchProduceVersion)
		if err != nil {
			return err
		}
		if err := r.ReadFrom(in, benchProduceVersion); err != nil {
			return err
		}
		if e := r.Responses[0].PartitionResponses[0].ErrorCode; e != 0 {
			return wire.ErrorCode(e)
		}
	}
	return nil
}

// consume fetches the records that produce wrote. Each connection reads its share of the partitions.
func (l *load) consume(ctx context.Context) (Result, error) {
	read := &consumption{began: time.Now()}
	err := l.parallel(func(s *connectionShare) error { return l.consumeOn(ctx, s, read) })
	return Result{Records: read.records.Load(), Bytes: read.bytes.Load(), Seconds: time.Duration(read.took.Load()).Seconds()}, err
}

// consumption is what all connections have read together.
type consumption struct {
	began          time.Time
	records, bytes atomic.Int64
	// took ends with the last records. The empty fetches that follow only show that the topic has no more.
	took atomic.Int64
}

func (l *load) consumeOn(ctx context.Context, s *connectionShare, read *consumption) error {
	own := s.ownPartitions()
	if len(own) == 0 {
		return nil
	}
	c, err := s.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	next := make([]int64, l.partitions)
	q, r := wire.NewFetchRequest(), wire.NewFetchResponse()
	var out []byte
	for idle := 0; idle < 2 && read.bytes.Load() < int64(l.Bytes); {
		if out, err = l.fetch(c, q, r, own, next, out); err != nil {
			return err
		}
		got, err := l.countRecords(r, next)
		if err != nil {
			return err
		}
		read.records.Add(got)
		read.bytes.Add(got * int64(l.Size))
		if got > 0 {
			read.took.Store(int64(time.Since(read.began)))
		} else if !isRedirect(r) {
			idle++
		}
	}
	return nil
}

// isRedirect reports whether a response names another replica. The leader serves a client that asks it again.
func isRedirect(r *wire.FetchResponse) bool {
	for _, t := range r.Responses {
		for i := range t.Partitions {
			if t.Partitions[i].PreferredReadReplica >= 0 {
				return true
			}
		}
	}
	return false
}

// fetch sends one Fetch request for the next offsets of some partitions and decodes the response into r. It returns
// the request buffer out for reuse.
func (l *load) fetch(c *rawConn, q *wire.FetchRequest, r *wire.FetchResponse, partitions []int, next []int64, out []byte) ([]byte, error) {
	l.fetchRequest(q, partitions, next)
	out, err := wire.AppendRequest(out[:0], wire.RequestHeader{Version: benchFetchVersion, ClientID: new("barnabas-bench")}, q)
	if err != nil {
		return out, err
	}
	if _, err := c.Write(out); err != nil {
		return out, err
	}
	in, err := c.receive(wire.FetchKey, benchFetchVersion)
	if err != nil {
		return out, err
	}
	return out, r.ReadFrom(in, benchFetchVersion)
}

func (l *load) fetchRequest(q *wire.FetchRequest, partitions []int, next []int64) {
	q.Reset()
	q.MaxWaitMs, q.MinBytes, q.MaxBytes, q.SessionEpoch = 500, 1, fetchBytes, -1
	t := wire.Extend(&q.Topics)
	t.Topic = l.Topic
	whole := int32(max(1, partitionFetchBytes/len(l.batchBytes)) * len(l.batchBytes))
	// Start at a random partition, so that the response size limit does not starve the last partitions.
	turn := rand.IntN(len(partitions))
	for i := range partitions {
		p := partitions[(i+turn)%len(partitions)]
		x := wire.Extend(&t.Partitions)
		x.Partition, x.FetchOffset, x.PartitionMaxBytes = int32(p), next[p], whole
	}
}

// countRecords counts the records in a response and advances the fetch offsets.
func (l *load) countRecords(r *wire.FetchResponse, next []int64) (int64, error) {
	var got int64
	err := eachBatch(r, func(partition int32, b record.Batch) error {
		got += int64(b.Count())
		next[partition] = int64(b.End())
		return nil
	})
	return got, err
}

// eachBatch iterates over the complete batches in a response.
func eachBatch(r *wire.FetchResponse, each func(partition int32, b record.Batch) error) error {
	for i := range r.Responses {
		for j := range r.Responses[i].Partitions {
			p := &r.Responses[i].Partitions[j]
			if p.ErrorCode != 0 {
				return wire.ErrorCode(p.ErrorCode)
			}
			for rest := p.Records; len(rest) > 0; {
				b, more, err := record.Next(rest)
				if errors.Is(err, record.ErrShort) {
					break // Kafka may truncate the last batch.
				}
				if err != nil {
					return err
				}
				rest = more
				if err := each(p.PartitionIndex, b); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// latency sends one record per request at a steady rate, and reads the records back.
func (l *load) latency(ctx context.Context) (Result, error) {
	if err := l.checkProduce(); err != nil {
		return Result{}, err
	}
	total := int(l.Rate * l.Seconds)
	if total < 10 {
		return Result{}, misuse.Errorf("--rate and --seconds give %d records, too few to measure", total)
	}
	delays := make([]float64, 0, total)
	received := make(chan error, 1)
	go func() { received <- l.readLatencies(ctx, total, &delays) }()
	began := time.Now()
	if err := l.sendAtRate(ctx, total); err != nil {
		return Result{}, err
	}
	if err := <-received; err != nil {
		return Result{}, err
	}
	return Result{
		Seconds: time.Since(began).Seconds(), Records: int64(total), Bytes: int64(total * l.Size), QuantileMs: quantiles(delays),
	}, nil
}

// quantiles computes latency quantiles. The delays are in arrival order, and the first tenth is dropped as warm-up.
func quantiles(delays []float64) map[string]float64 {
	delays = delays[len(delays)/10:]
	slices.Sort(delays)
	at := func(q float64) float64 { return delays[min(len(delays)-1, int(q*float64(len(delays))))] }
	return map[string]float64{"p50": at(.5), "p99": at(.99), "p99.9": at(.999)}
}

// pace calls send for each of total records when it is due, or as soon after
// as it can.
func pace(total int, rate float64, send func(i int, due time.Time) error) error {
	t0 := time.Now()
	for i := range total {
		due := t0.Add(time.Duration(float64(i) / rate * 1e9))
		for d := time.Until(due); d > 0; d = time.Until(due) {
			sleepPrecisely(d)
		}
		if err := send(i, due); err != nil {
			return err
		}
	}
	return nil
}

func (l *load) sendAtRate(ctx context.Context, total int) error {
	s := &l.shares[0] // One broker is enough to measure the latency of a record.
	c, err := s.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	slots, done := make(chan struct{}, max(total, 1)), make(chan error, 1)
	go func() { done <- l.readAcks(c, slots) }()
	value := make([]byte, l.Size)
	b := record.NewBuilder(record.BuilderOptions{})
	q := wire.NewProduceRequest()
	var out, batch []byte
	err = pace(total, l.Rate, func(i int, due time.Time) error {
		binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
		b.Reset(record.BuilderOptions{})
		if err := b.Add(record.Record{Timestamp: due.UnixMilli(), Value: value}); err != nil {
			return err
		}
		if batch, _, err = b.Build(batch[:0]); err != nil {
			return err
		}
		l.produceRequest(q, s.partitions[i%len(s.partitions)], batch)
		if out, err = wire.AppendRequest(out[:0], wire.RequestHeader{Version: benchProduceVersion}, q); err != nil {
			return err
		}
		if _, err := c.Write(out); err != nil {
			return err
		}
		slots <- struct{}{}
		return nil
	})
	close(slots)
	return errors.Join(err, <-done)
}

func (l *load) readLatencies(ctx context.Context, total int, delays *[]float64) error {
	c, err := l.shares[0].dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	next := slices.Clone(l.ends)
	q, r := wire.NewFetchRequest(), wire.NewFetchResponse()
	var out []byte
	for len(*delays) < total {
		if out, err = l.fetch(c, q, r, l.shares[0].partitions, next, out); err != nil {
			return err
		}
		now := time.Now().UnixNano()
		if err := eachBatch(r, func(partition int32, b record.Batch) error {
			next[partition] = int64(b.End())
			for x, err := range b.Records(0) {
				if err != nil {
					return err
				}
				*delays = append(*delays, float64(now-int64(binary.BigEndian.Uint64(x.Value)))/1e6)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
