package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
	"github.com/barnabas-log/barnabas/internal/faults/rules"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/schema"
	"github.com/barnabas-log/barnabas/schema/avro"
	"github.com/barnabas-log/barnabas/wire"
)

// stringRegistry stands for registries that know the ID 1 as "string". It needs no socket, so it runs in virtual time.
type stringRegistry struct {
	downUntil time.Time
	requests  atomic.Int64
}

func (s *stringRegistry) RoundTrip(q *http.Request) (*http.Response, error) {
	s.requests.Add(1)
	time.Sleep(100 * time.Millisecond)
	status, body := http.StatusOK, `{"id":1,"version":1,"schema":"\"string\""}`
	switch {
	case time.Until(s.downUntil) > 30*time.Second:
		return nil, errOutOfStock
	case time.Now().Before(s.downUntil): // A proxy has started, but has no ready backend.
		status, body = http.StatusNotFound, "404 page not found"
	case q.URL.Host == "broken":
		status, body = http.StatusInternalServerError, `{"error_code":50001,"message":"store error"}`
	case strings.Contains(q.URL.Path, "/ids/") && !strings.HasSuffix(q.URL.Path, "/1"):
		status, body = http.StatusNotFound, `{"error_code":40403,"message":"Schema not found: see the manual"}`
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func (s *stringRegistry) codec(t *testing.T, url string) schema.Codec[string] {
	codec, err := avro.New[string](t.Context(), schema.Options{URL: url, HTTP: &http.Client{Transport: s}}, `"string"`)
	must(t, err)
	return codec
}

const typedValue = "\x00\x00\x00\x00\x01\x04K."

// inBothGroups runs a test with a function that handles the orders for a time, in a consumer group and in a share group.
func inBothGroups(t *testing.T, test func(s *shop, handle handleFunc)) {
	for _, kind := range []string{"consumer", "share"} {
		t.Run(kind, func(t *testing.T) {
			inShop(t, 1, func(t *testing.T, s *shop) {
				test(s, func(d time.Duration, o consume.HandleOptions, handler func(context.Context, barnabas.Record) error) error {
					ctx, cancel := context.WithTimeout(s.ctx, d)
					defer cancel()
					if o.OnError == nil {
						o.OnError = func(error) {}
					}
					if kind == "consumer" {
						return s.member(consume.Options{}).Handle(ctx, o, handler)
					}
					startAtEarliest(t, s.Client, "packers")
					return s.ShareConsumer(consume.ShareOptions{Group: "packers", Topics: []string{"orders"}}).
						Handle(ctx, o, func(ctx context.Context, d consume.Delivery) error { return handler(ctx, d.Record) })
				})
			})
		})
	}
}

type handleFunc = func(time.Duration, consume.HandleOptions, func(context.Context, barnabas.Record) error) error

func TestRecordsWaitForTheRegistryAndInvalidOnesGetOneAttempt(t *testing.T) {
	//test:race
	inBothGroups(t, func(s *shop, handle handleFunc) {
		records := orders(300, 300)
		for i := range records {
			if i%100 > 0 {
				records[i].Value = []byte(typedValue)
			}
		}
		must(s.t, s.Produce(s.ctx, records...))
		codec := (&stringRegistry{downUntil: time.Now().Add(40 * time.Second)}).codec(s.t, "http://registry")
		var handled, invalid, reports atomic.Int64
		o := consume.HandleOptions{DeadLetterTopic: "failed", OnError: func(error) { reports.Add(1) }}
		must(s.t, handle(time.Minute, o, func(ctx context.Context, r barnabas.Record) error {
			_, err := codec.Decode(ctx, r)
			if err == nil {
				handled.Add(1)
			} else if errors.Is(err, schema.ErrInvalid) {
				invalid.Add(1)
			}
			return err
		}))
		if letters := recordCount(s.t, s.Client, "failed"); handled.Load() != 297 || invalid.Load() != 3 || letters != 3 || reports.Load() > 50 {
			s.t.Errorf("%d are handled; %d attempts at invalid ones, %d dead letters, %d reports", handled.Load(), invalid.Load(), letters, reports.Load())
		}
	})
}

func TestCodecAsksEachRegistryAndRemembersUnknownIDs(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		registry := new(stringRegistry)
		codec, began := registry.codec(t, "http://broken,http://registry"), time.Now()
		if _, err := codec.Encode(s.ctx, "orders", "K."); err != nil {
			t.Errorf("the first registry fails: %v", err)
		}
		var all sync.WaitGroup
		for i := range 100 {
			all.Go(func() {
				time.Sleep(time.Duration(i) * 10 * time.Millisecond)
				_, err := codec.Decode(s.ctx, barnabas.Record{Topic: "orders", Value: []byte{0, 0, 0, 0, byte(2 + i%10), 0}})
				if !strings.Contains(fmt.Sprint(err), "no such schema: see the manual") {
					t.Errorf("an unknown ID: %v", err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		_, err := codec.Decode(s.ctx, barnabas.Record{Topic: "orders", Value: []byte(typedValue)})
		took := time.Since(began)
		if all.Wait(); err != nil || took != 400*time.Millisecond || registry.requests.Load() != 2+2*10+1 {
			t.Errorf("a known ID after %v of virtual time, and %d requests: %v", took, registry.requests.Load(), err)
		}
	})
}

func TestHandlerThatHangsIsReportedAndHasADeadline(t *testing.T) {
	//test:race
	inBothGroups(t, func(s *shop, handle handleFunc) {
		must(s.t, s.Produce(s.ctx, orders(400, 400)...))
		var calls, handled atomic.Int64
		var stall atomic.Pointer[consume.StalledError]
		o := consume.HandleOptions{Timeout: 30 * time.Second, OnError: func(err error) {
			if stalled, ok := errors.AsType[*consume.StalledError](err); ok {
				stall.CompareAndSwap(nil, stalled)
			}
		}}
		must(s.t, handle(100*time.Second, o, func(ctx context.Context, r barnabas.Record) error {
			if r.Offset == 5 {
				switch calls.Add(1) {
				case 1:
					<-ctx.Done()
					return ctx.Err()
				case 2:
					time.Sleep(5 * time.Minute)
					return errOutOfStock
				}
			}
			handled.Add(1)
			return nil
		}))
		if got := stall.Load(); got == nil || got.Record.Offset != 5 || got.Age < 20*time.Second || calls.Load() != 3 || handled.Load() != 400 {
			s.t.Errorf("%v; %d calls, and %d records are handled", got, calls.Load(), handled.Load())
		}
	})
}

func TestLagOfAStalledPartitionGrows(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		s.fill(0, 300)
		ctx, cancel := context.WithTimeout(s.ctx, 30*time.Second)
		defer cancel()
		c := s.member(consume.Options{})
		_ = c.Handle(ctx, consume.HandleOptions{OnError: func(error) {}}, func(_ context.Context, r barnabas.Record) error {
			if r.Offset == 0 {
				time.Sleep(5 * time.Second)
				s.fill(0, 700)
				time.Sleep(5 * time.Second)
				if lag, ok := c.Lag(firstOrders); !ok || lag != 1000-256 {
					t.Errorf("the lag is %d, %v", lag, ok)
				}
			}
			return nil
		})
		s.wantCommitted(1000)
	})
}

// Handlers hang, wait for longer than all retries, fail and give up, while members join and leave.
func TestEveryRecordIsHandledOrADeadLetter(t *testing.T) {
	inShop(t, 4, func(t *testing.T, s *shop) {
		const count = 1000
		must(t, s.Produce(s.ctx, orders(count, 50)...))
		var finished sync.Map
		var done atomic.Int64
		finish := func(r barnabas.Record) {
			if _, was := finished.Swap(string(r.Value), true); !was {
				done.Add(1)
			}
		}
		isPoison := func(r barnabas.Record) bool { return strings.HasSuffix(string(r.Value), "77") }
		began := time.Now()
		isDown := func() bool { return time.Since(began)%time.Minute < 25*time.Second }
		o := consume.HandleOptions{Timeout: 5 * time.Second, DeadLetter: func(_ context.Context, r barnabas.Record, cause error) error {
			if !isPoison(r) {
				t.Errorf("%s is a dead letter: %v", r.Value, cause)
			} else if isDown() {
				return consume.Wait(errOutOfStock)
			}
			finish(r)
			return nil
		}}
		start := func() func() error {
			return s.handle(consume.Options{}, o, func(ctx context.Context, r barnabas.Record) error {
				time.Sleep(time.Second)
				switch draw := rand.IntN(100); {
				case isPoison(r):
					return consume.GiveUp(errOutOfStock)
				case isDown():
					return consume.Wait(errOutOfStock)
				case draw == 0:
					<-ctx.Done()
					return ctx.Err()
				case draw < 3:
					return consume.Retry(schema.ErrInvalid)
				}
				finish(r)
				return nil
			})
		}
		stop := start()
		for i := range 3 {
			s.await(&done, i*250+100)
			next := start()
			s.await(&done, i*250+250)
			_ = stop() // A drain times out during an outage.
			stop = next
		}
		s.await(&done, count)
	})
}

func TestDeadLetterIsWrittenWhateverItsSize(t *testing.T) {
	inShop(t, 1, func(t *testing.T, s *shop) {
		random := make([]byte, 1<<20-200)
		_, _ = rand.NewChaCha8([32]byte{}).Read(random)
		p := s.Producer(produce.Options{Codec: record.Zstd})
		for _, value := range [][]byte{make([]byte, 1300<<10), random} {
			must(t, p.Produce(s.ctx, barnabas.Record{Topic: "orders", Key: []byte("k"), Value: value}))
		}
		c := s.member(consume.Options{})
		c.StopAt(map[model.Partition]model.Offset{firstOrders: 2})
		must(t, c.Handle(s.ctx, consume.HandleOptions{DeadLetterTopic: "failed", OnError: func(error) {}}, func(context.Context, barnabas.Record) error {
			return consume.GiveUp(errors.New(strings.Repeat("x", 2000)))
		}))
		var got []string
		for r, err := range s.Consume(s.ctx, "failed") {
			must(t, err)
			last := r.Headers[len(r.Headers)-1]
			if got = append(got, fmt.Sprintf("%s %d %s %s", r.Key, len(r.Value), r.Headers[2].Value, last.Key)); len(got) == 2 {
				break
			}
		}
		if want := "[k 1331200 0 dead-letter-error k 0 1 dead-letter-omitted]"; fmt.Sprint(got) != want {
			t.Errorf("the letters are %v, want %s", got, want)
		}
	})
}

func TestHandleFailsAtOnceWithoutItsDeadLetterTopic(t *testing.T) {
	inBothGroups(t, func(s *shop, handle handleFunc) {
		s.fill(0, 1)
		if err := handle(time.Minute, consume.HandleOptions{DeadLetterTopic: "not valid!"}, nil); !errors.Is(err, wire.InvalidTopicException) {
			s.t.Errorf("Handle: %v", err)
		}
	})
}

// Unlike the option DeadLetterTopic, a function is not checked when Handle starts.
func TestDeadLetterWaitsUntilItsTopicIsCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t, "auto.create.topics.enable=false")
		s := &shop{t: t, ctx: t.Context(), Client: dial(t, b.Address(), barnabas.Dialer(b.Dial))}
		s.create("orders", 1)
		must(t, s.Produce(s.ctx, orders(3, 1)...))

		create := sync.OnceFunc(func() { s.create("failed", 1) })
		o := consume.HandleOptions{Attempts: 1, DeadLetter: s.DeadLetterTopic("failed"), OnError: func(err error) {
			if errors.Is(err, wire.UnknownTopicOrPartition) {
				create()
			}
		}}
		c := s.member(consume.Options{})
		c.StopAt(map[model.Partition]model.Offset{firstOrders: 3})
		must(t, c.Handle(s.ctx, o, func(_ context.Context, r barnabas.Record) error {
			if r.Offset == 2 {
				return errors.New("out of stock")
			}
			return nil
		}))
		s.wantCommitted(3)
		s.wantRecords("failed", 1)
	})
}

func TestProducerWaitsForASlowCreationOfItsTopic(t *testing.T) {
	withFaultCluster(t, 1, func(t *testing.T, c *faultcluster.Cluster) {
		cl := dial(t, c.Brokers()[0], barnabas.Dialer(c.Dial), barnabas.ClientID(underTest))
		_, err := c.AddRule(rules.Spec{Match: rules.Match{API: "Metadata", ClientID: underTest, Topic: "slow", Times: 50}, Effect: rules.Fail, Code: wire.UnknownTopicOrPartition})
		must(t, err)
		must(t, cl.Produce(t.Context(), barnabas.Record{Topic: "slow"}))
	})
}

func TestMissingOrDeniedTopicsFailSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t, "auto.create.topics.enable=false", "allow.everyone.if.no.acl.found=true",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
		s := &shop{t: t, ctx: t.Context(), Client: dial(t, b.Address(), barnabas.Dialer(b.Dial))}
		s.create("denied", 1)
		must(t, s.Admin().AddACLs(s.ctx, admin.ACL{Resource: admin.ACLResourceTopic, Name: "denied", Principal: "User:*", Operation: admin.ACLOperationRead}))
		for topic, want := range map[string]error{"absent": wire.UnknownTopicOrPartition, "denied": wire.TopicAuthorizationFailed} {
			began := time.Now()
			err := s.member(consume.Options{}).Handle(s.ctx, consume.HandleOptions{DeadLetterTopic: topic}, nil)
			if !errors.Is(err, want) || time.Since(began) > 7*time.Second {
				t.Errorf("%s, after %v of virtual time: %v", topic, time.Since(began), err)
			}
		}
	})
}

func TestHandleStaysWithinItsMemory(t *testing.T) {
	const partitions, bufferBytes, batchBytes = 64, 4 << 20, 512 << 10
	for _, valueBytes := range []int{1 << 10, batchBytes} {
		inShop(t, 1, func(t *testing.T, s *shop) {
			must(t, s.Admin().CreateTopics(s.ctx, admin.NewTopic{Name: "wide", Partitions: partitions}))
			p := s.Producer(produce.Options{Codec: record.Zstd, Partitioner: produce.ManualPartitioner, BatchBytes: 2 * batchBytes, Linger: time.Second})
			value, count := make([]byte, valueBytes), partitions*batchBytes/valueBytes
			for i := range count {
				must(t, p.Send(s.ctx, barnabas.Record{Topic: "wide", Partition: int32(i % partitions), Value: value}, nil))
			}
			must(t, p.Close(s.ctx))
			before, release := liveBytes(), make(chan struct{})
			var handled atomic.Int64
			s.handle(consume.Options{Topics: []string{"wide"}, BufferBytes: bufferBytes}, consume.HandleOptions{}, func(context.Context, barnabas.Record) error {
				<-release
				handled.Add(1)
				return nil
			})
			time.Sleep(10 * time.Second)
			if grown := liveBytes() - before; grown > 2*bufferBytes {
				t.Errorf("with values of %d bytes, the consumer holds %d KiB", valueBytes, grown>>10)
			}
			close(release)
			s.await(&handled, count)
			if time.Sleep(time.Second); handled.Load() != int64(count) {
				t.Errorf("%d of %d records are handled", handled.Load(), count)
			}
		})
	}
}

// liveBytes is meaningful only in a test that is not parallel.
func liveBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // Pools keep their contents for one more cycle.
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
