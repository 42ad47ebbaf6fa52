package broker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/memlisten"
	"github.com/barnabas-log/barnabas/internal/node/loggers"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/cloud"
	"github.com/barnabas-log/barnabas/internal/test/iocount"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/internal/web/nodeconsole"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// fixture is a node with an in-memory disk and network, in virtual time.
type fixture struct {
	t       testing.TB
	b       *Broker
	mem     *vfs.Mem
	options []string
	memory  int64 // The node's memory; 0 is 1 GiB.
	store   objstore.Store
	counter *iocount.Counter // Counts the work of the disk, unless it is nil.
	client  *client
	log     bytes.Buffer // The node's log. Read it only while the node is idle or stopped.

	mu struct {
		sync.Mutex
		listeners map[string]*memlisten.Listener // By address.
		ops       []vfs.Op
		hook      func(vfs.Op) error
	}
}

// withBroker runs f against a node with the given key=value settings.
func withBroker(t *testing.T, options []string, f func(w *fixture)) {
	t.Helper()
	withPreparedBroker(t, func(w *fixture) { w.options = options }, f)
}

// withPreparedBroker is withBroker for a fixture that prepare changes before the node starts.
func withPreparedBroker(t *testing.T, prepare, f func(w *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &fixture{t: t, mem: vfs.NewMem()}
		prepare(w)
		w.start()
		defer w.stop()
		f(w)
	})
}

// nodeOptions are the basis of each node in this package's tests. The node has 1 GiB, logs nothing and never gets a connection.
func nodeOptions(t testing.TB, fs vfs.FS, settings ...string) Options {
	t.Helper()
	return nodeOptionsWithMemory(t, fs, 1<<30, settings...)
}

func nodeOptionsWithMemory(t testing.TB, fs vfs.FS, memoryBytes int64, settings ...string) Options {
	t.Helper()
	settings = append([]string{"http.listen="}, settings...)
	if !slices.ContainsFunc(settings, func(o string) bool { return strings.HasPrefix(o, "log.dirs=") || strings.HasPrefix(o, "log.dir=") }) {
		settings = append(settings, "log.dirs=/a")
	}
	cfg, _, err := config.Load(config.Sources{Options: settings, MemoryBytes: memoryBytes})
	if err != nil {
		t.Fatal(err)
	}
	listen := func(string, string) (net.Listener, error) {
		return memlisten.New(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}), nil
	}
	return Options{
		Config: cfg, FS: fs, Log: slog.New(slog.DiscardHandler), Now: time.Now, Listen: listen,
		NewFrontend: nodeconsole.NewFrontend, StoreDrivers: cloud.Drivers(),
	}
}

func mustStart(t testing.TB, fs vfs.FS, settings ...string) *Broker {
	t.Helper()
	return mustStartWith(t, nodeOptions(t, fs, settings...))
}

func mustStartWith(t testing.TB, o Options) *Broker {
	t.Helper()
	b, err := Start(o)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (w *fixture) start() {
	w.t.Helper()
	w.mu.listeners = map[string]*memlisten.Listener{}
	var fs vfs.FS = vfs.NewFaulty(w.mem, w.recordDiskOp)
	if w.counter != nil {
		fs = w.counter.Wrap(w.mem)
	}
	o := nodeOptionsWithMemory(w.t, fs, cmp.Or(w.memory, 1<<30), append([]string{"connections.max.idle.ms=-1"}, w.options...)...)
	o.Log = slog.New(slog.NewTextHandler(&w.log, &slog.HandlerOptions{Level: loggers.LowestLevel}))
	o.Listen, o.ListenHTTP, o.RemoteStore = w.listen, w.listen, w.store
	o.Dial = func(_ context.Context, address string) (net.Conn, error) {
		return w.dialFrom(clientIP, address).conn, nil
	}
	w.b, w.client = mustStartWith(w.t, o), nil
}

// mainClient returns a shared connection, for tests that need only one.
func (w *fixture) mainClient() *client {
	w.t.Helper()
	if w.client == nil {
		w.client = w.dial()
	}
	return w.client
}

func (w *fixture) stop() {
	w.t.Helper()
	if err := w.b.Stop(); err != nil {
		w.t.Error(err)
	}
}

func (w *fixture) restart() {
	w.t.Helper()
	w.stop()
	w.start()
}

// recordDiskOp records each disk operation and applies the test's hook.
func (w *fixture) recordDiskOp(o vfs.Op) error {
	w.mu.Lock()
	w.mu.ops = append(w.mu.ops, o)
	hook := w.mu.hook
	w.mu.Unlock()
	if hook != nil {
		return hook(o)
	}
	return nil
}

func (w *fixture) setDiskHook(hook func(vfs.Op) error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.hook = hook
}

// delayDiskOps delays operations on files that match a pattern, and returns the maximum number that were in progress
// at once.
func (w *fixture) delayDiskOps(kind vfs.OpKind, pattern string, d time.Duration) (most *atomic.Int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var now atomic.Int64
	most = new(atomic.Int64)
	w.mu.hook = func(o vfs.Op) error {
		if ok, _ := filepath.Match(pattern, o.Path); ok && o.Kind == kind {
			most.Store(max(most.Load(), now.Add(1)))
			time.Sleep(d)
			now.Add(-1)
		}
		return nil
	}
	return most
}

// countDiskOps counts the operations since resetDiskOps on files that match a pattern.
func (w *fixture) countDiskOps(kind vfs.OpKind, pattern string) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range w.mu.ops {
		if ok, _ := filepath.Match(pattern, o.Path); ok && o.Kind == kind {
			n++
		}
	}
	return n
}

func (w *fixture) resetDiskOps() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.ops = nil
}

// files returns the names in a directory that end in suffix.
func (w *fixture) files(dir, suffix string) (names []string) {
	w.t.Helper()
	infos, err := w.mem.ReadDir(dir)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, i := range infos {
		if strings.HasSuffix(i.Name, suffix) {
			names = append(names, i.Name)
		}
	}
	return names
}

func (w *fixture) fileSize(name string) int64 {
	w.t.Helper()
	i, err := w.mem.Stat(name)
	if err != nil {
		w.t.Fatal(err)
	}
	return i.Size
}

// listen replaces net.Listen. Port 6666 is always in use.
func (w *fixture) listen(_, address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(strings.Replace(address, "castle:", "10.0.0.7:", 1)) // The name in the test certificate.
	if err != nil {
		return nil, err
	}
	p := memlisten.New(net.TCPAddrFromAddrPort(at))
	if strings.HasSuffix(address, ":6666") {
		return nil, syscall.EADDRINUSE
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.listeners[address] = p
	return p, nil
}

// connFromIP is a connection with a given remote address.
type connFromIP struct {
	net.Conn
	ip string
}

func (f connFromIP) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(f.ip), Port: 50000} }

// client is one connection.
type client struct {
	t    testing.TB
	conn net.Conn
	next int32
}

const (
	defaultListener = "127.0.0.1:9092" // The default of listeners.
	clientIP        = "10.0.0.1"       // The default remote address of clients.
)

func (w *fixture) dial() *client { return w.dialFrom(clientIP, defaultListener) }

// dialFrom connects from an IP address to a listener. If the connection is not accepted within a minute, the client
// gets a closed one.
func (w *fixture) dialFrom(ip, listener string) *client {
	w.t.Helper()
	w.mu.Lock()
	l := w.mu.listeners[listener]
	w.mu.Unlock()
	if l == nil {
		w.t.Fatalf("no listener at %s, but %v", listener, slices.Collect(maps.Keys(w.mu.listeners)))
	}
	clientEnd, serverEnd := net.Pipe()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_ = l.Offer(ctx, connFromIP{serverEnd, ip}) // The client finds a refused connection closed.
	w.t.Cleanup(func() { clientEnd.Close() })
	return &client{t: w.t, conn: clientEnd}
}

// send sends a request, and returns false if the connection is closed.
func (c *client) send(req wire.Request, version int16) bool {
	c.t.Helper()
	c.next++
	id := "test"
	frame, err := wire.AppendRequest(nil, wire.RequestHeader{Version: version, CorrelationID: c.next, ClientID: &id}, req)
	if err != nil {
		c.t.Fatal(err)
	}
	_, err = c.conn.Write(frame)
	return err == nil
}

// readFrame returns the next response, or nil if the connection is closed.
func (c *client) readFrame() []byte {
	size := make([]byte, wire.FrameSizeBytes)
	if _, err := io.ReadFull(c.conn, size); err != nil {
		return nil
	}
	b := make([]byte, binary.BigEndian.Uint32(size))
	if _, err := io.ReadFull(c.conn, b); err != nil {
		return nil
	}
	return b
}

// isAlive reports whether the node still responds on the connection.
func (c *client) isAlive() bool {
	c.t.Helper()
	c.conn.SetDeadline(time.Now().Add(time.Minute))
	return c.send(wire.NewApiVersionsRequest(), 0) && c.readFrame() != nil
}

// roundTrip sends a request in its latest version and returns the response.
func roundTrip[R wire.Response](c *client, req wire.Request) R {
	c.t.Helper()
	api, _ := wire.LookupAPI(req.Key())
	return roundTripVersion[R](c, req, api.MaxVersion)
}

func roundTripVersion[R wire.Response](c *client, req wire.Request, version int16) R {
	c.t.Helper()
	if !c.send(req, version) {
		c.t.Fatalf("%s: the connection is closed", req.Key())
	}
	f := c.readFrame()
	if f == nil {
		c.t.Fatalf("%s: the connection was closed", req.Key())
	}
	r := wire.NewReader(f)
	if _, err := wire.ReadResponseHeader(r, req.Key(), version); err != nil {
		c.t.Fatal(err)
	}
	resp := req.NewResponse().(R)
	if err := wire.ReadExactly(r, resp, version); err != nil {
		c.t.Fatal(err)
	}
	return resp
}

// createTopic creates a topic with one partition and the given key=value configs.
func (w *fixture) createTopic(topic string, configs ...string) {
	w.t.Helper()
	w.createPartitionedTopic(topic, 1, configs...)
}

func (w *fixture) createPartitionedTopic(topic string, partitions int32, configs ...string) {
	w.t.Helper()
	t := wire.CreateTopicsRequestCreatableTopic{Name: topic, NumPartitions: partitions, ReplicationFactor: 1}
	for _, c := range configs {
		name, value, _ := strings.Cut(c, "=")
		t.Configs = append(t.Configs, wire.CreateTopicsRequestCreatableTopicConfig{Name: name, Value: &value})
	}
	req := wire.NewCreateTopicsRequest()
	req.Topics = []wire.CreateTopicsRequestCreatableTopic{t}
	for _, t := range roundTrip[*wire.CreateTopicsResponse](w.mainClient(), req).Topics {
		if t.ErrorCode != 0 {
			w.t.Fatalf("%s: %d %s", topic, t.ErrorCode, *t.ErrorMessage)
		}
	}
}

// setClusterConfig sets a key=value config as the dynamic default of all brokers.
func (w *fixture) setClusterConfig(setting string) {
	w.t.Helper()
	w.setBrokerConfig("", setting)
}

func (w *fixture) setBrokerConfig(broker, setting string) {
	w.t.Helper()
	w.alterConfigs(brokerResource, broker, setting)
}

// alterConfigs sets key=value configs of a resource, or deletes those that are given as a key alone.
func (w *fixture) alterConfigs(kind int8, resource string, settings ...string) {
	w.t.Helper()
	if rejection := w.tryAlterConfigs(kind, resource, settings...); rejection != "" {
		w.t.Fatalf("%v: %s", settings, rejection)
	}
}

// tryAlterConfigs is like alterConfigs, but returns the error message of a rejection.
func (w *fixture) tryAlterConfigs(kind int8, resource string, settings ...string) (rejection string) {
	w.t.Helper()
	x := wire.IncrementalAlterConfigsRequestAlterConfigsResource{ResourceType: kind, ResourceName: resource}
	for _, s := range settings {
		name, value, set := strings.Cut(s, "=")
		c := wire.IncrementalAlterConfigsRequestAlterableConfig{Name: name, Value: &value}
		if !set {
			c.ConfigOperation, c.Value = 1, nil
		}
		x.Configs = append(x.Configs, c)
	}
	req := wire.NewIncrementalAlterConfigsRequest()
	req.Resources = []wire.IncrementalAlterConfigsRequestAlterConfigsResource{x}
	for _, r := range roundTrip[*wire.IncrementalAlterConfigsResponse](w.mainClient(), req).Responses {
		if r.ErrorCode != 0 {
			return wire.ErrorCode(r.ErrorCode).Error() + ": " + *r.ErrorMessage
		}
	}
	synctest.Wait()
	return ""
}

func (w *fixture) partition(topic string, index int32) *partition.Partition {
	w.t.Helper()
	p, err := w.b.replicas.Load().Partition(model.Partition{Topic: topic, Index: index})
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}

// batch builds a batch with the current time. "key=value" is a record with a key, and "delete key" is a tombstone.
func (w *fixture) batch(o record.BuilderOptions, values ...string) record.Batch {
	w.t.Helper()
	return w.batchAt(time.Now(), o, values...)
}

func (w *fixture) batchAt(at time.Time, o record.BuilderOptions, values ...string) record.Batch {
	w.t.Helper()
	b := record.NewBuilder(o)
	for _, v := range values {
		r := record.Record{Timestamp: at.UnixMilli(), Value: []byte(v)}
		if k, x, ok := strings.Cut(v, "="); ok {
			r.Key, r.Value = []byte(k), []byte(x)
		} else if k, ok := strings.CutPrefix(v, "delete "); ok {
			r.Key, r.Value = []byte(k), nil
		}
		if err := b.Add(r); err != nil {
			w.t.Fatal(err)
		}
	}
	_, x, err := b.Build(nil)
	if err != nil {
		w.t.Fatal(err)
	}
	return x
}

// produce appends a batch to partition 0 with acks=all and returns the response.
func (w *fixture) produce(topic string, b record.Batch) wire.ProduceResponsePartitionProduceResponse {
	w.t.Helper()
	return roundTripVersion[*wire.ProduceResponse](w.mainClient(), produceRequest(topic, b), 9).Responses[0].PartitionResponses[0]
}

func produceRequest(topic string, b record.Batch) *wire.ProduceRequest {
	req := wire.NewProduceRequest()
	req.Acks, req.TimeoutMs = -1, 1000
	req.TopicData = []wire.ProduceRequestTopicProduceData{{Name: topic, PartitionData: []wire.ProduceRequestPartitionProduceData{{Records: b}}}}
	return req
}

// produceValues appends values, each in a batch of its own, to partition 0.
func (w *fixture) produceValues(topic string, values ...string) {
	w.t.Helper()
	for _, v := range values {
		if y := w.produce(topic, w.batch(record.BuilderOptions{}, v)); y.ErrorCode != 0 {
			w.t.Fatalf("produced to %s: error %d", topic, y.ErrorCode)
		}
	}
}

// fetchAll sends one fetch from the log start offset of partition 0 of each topic.
func (w *fixture) fetchAll(topics ...string) *wire.FetchResponse {
	w.t.Helper()
	req := wire.NewFetchRequest()
	req.MaxBytes, req.MinBytes = 1<<30, 1
	for _, t := range topics {
		p := wire.FetchRequestFetchPartition{}
		p.Reset()
		p.FetchOffset, p.PartitionMaxBytes = int64(w.partition(t, 0).Log().Start()), 1<<30
		req.Topics = append(req.Topics, wire.FetchRequestFetchTopic{Topic: t, Partitions: []wire.FetchRequestFetchPartition{p}})
	}
	return roundTripVersion[*wire.FetchResponse](w.mainClient(), req, 12)
}
