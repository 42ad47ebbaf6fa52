package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	routing "github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/produce"
)

// producer wraps a client library's producer with its default configuration.
type producer struct {
	// sender returns a function that sends records and reports each result to stored. Real programs share one callback
	// among all records, which avoids an allocation per record.
	sender func(stored func(error)) (send func(value []byte))
	close  func() error
}

// library is a Kafka client library for Go.
type library struct {
	name    string
	produce func(addr, topic string) (producer, error)
}

func libraries() []library {
	return []library{{"barnabas", ourProducer}, {"franz-go", franzProducer}, {"sarama", saramaProducer}}
}

// compareClients produces to one broker with each client library, and measures the client's cost and latency per
// record.
func compareClients() error {
	b := startBarnabas()
	defer b.close()
	for _, size := range []int{100, 1024} {
		n := int(2e9 * *scale / float64(size+100))
		for range 2 { // The first round warms up.
			for _, l := range libraries() {
				name := fmt.Sprintf("produce, %d B, %s", size, l.name)
				if !strings.Contains(name, *only) {
					continue
				}
				if err := measureProduce(b.addr, name, l, size, n); err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
			}
		}
	}
	for _, l := range libraries() {
		name := "latency, 10,000/s, " + l.name
		if !strings.Contains(name, *only) {
			continue
		}
		if err := measureLatency(b.addr, name, l); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return compareReaders(b.addr)
}

func measureProduce(addr, name string, l library, size, n int) error {
	topic := fmt.Sprintf("clients-%d", size)
	if err := barnabas("topic", "create", topic, "-b", addr, "-p", "4", "--if-not-exists", "-c", "durability=os", "-c", "segment.bytes=67108864", "-c", "retention.bytes=67108864", "-c", "file.delete.delay.ms=0"); err != nil {
		return err
	}
	p, err := l.produce(addr, topic)
	if err != nil {
		return err
	}
	var failed atomic.Pointer[error]
	stored := func(err error) {
		if err != nil {
			failed.Store(new(err)) // Taking the address of err itself would allocate it for every record.
		}
	}
	value := make([]byte, size)
	send := p.sender(stored)
	used := currentUsage()
	for range n {
		send(value)
	}
	err = p.close()
	if f := failed.Load(); f != nil {
		err = errors.Join(err, *f)
	}
	currentUsage().since(used).print(name, n)
	return err
}

// print prints the cost per record for n records.
func (u usage) print(name string, n int) {
	fmt.Printf("%-47s %9.0f records/s  %9.0f records/CPU-s  %5.2f allocations/record\n", name,
		float64(n)/u.wall.Seconds(), float64(n)/u.cpu.Seconds(), float64(u.mallocs)/float64(n))
}

// measureLatency sends a record every 100 µs and prints the latency quantiles.
func measureLatency(addr, name string, l library) error {
	topic := "clients-latency"
	if err := barnabas("topic", "create", topic, "-b", addr, "-p", "4", "--if-not-exists", "-c", "durability=os"); err != nil {
		return err
	}
	p, err := l.produce(addr, topic)
	if err != nil {
		return err
	}
	syscall.Sync() // Otherwise the first library would wait for the writeback of the previous loads.
	time.Sleep(settleTime)
	n := int(80000 * *scale)
	took := make([]time.Duration, n)
	value := make([]byte, 1024)
	used := currentUsage()
	began := time.Now()
	for i := range n {
		due := began.Add(time.Duration(i) * 100 * time.Microsecond)
		time.Sleep(time.Until(due))
		p.sender(func(error) { took[i] = time.Since(due) })(value)
	}
	err = p.close()
	used = currentUsage().since(used)
	took = took[n/10:] // Drop the warm-up.
	slices.Sort(took)
	quantile := func(q float64) float64 { return float64(took[int(q*float64(len(took)-1))].Microseconds()) / 1000 }
	fmt.Printf("%-28s p50 %.2f  p99 %.2f  p999 %.2f ms  %.2f CPU-s\n", name, quantile(0.5), quantile(0.99), quantile(0.999), used.cpu.Seconds())
	return err
}

// usage is the resource usage of this process.
type usage struct {
	wall, cpu time.Duration
	mallocs   uint64
}

func currentUsage() usage {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r) // Cannot fail.
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return usage{time.Duration(time.Now().UnixNano()), time.Duration(r.Utime.Nano() + r.Stime.Nano()), m.Mallocs}
}

func (u usage) since(before usage) usage {
	return usage{u.wall - before.wall, u.cpu - before.cpu, u.mallocs - before.mallocs}
}

func ourProducer(addr, topic string) (producer, error) {
	m := routing.New([]string{addr}, func(a string) routing.Conn { return conn.New(a, conn.Options{}) })
	p := produce.New(m, produce.Options{})
	return producer{
		sender: func(stored func(error)) func([]byte) {
			done := func(r produce.Result) { stored(r.Err) }
			return func(value []byte) {
				if err := p.Send(context.Background(), routing.Record{Topic: topic, Value: value}, done); err != nil {
					stored(err)
				}
			}
		},
		close: func() error { return errors.Join(p.Close(context.Background()), m.Close()) },
	}, nil
}

func franzProducer(addr, topic string) (producer, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return producer{}, err
	}
	return producer{
		sender: func(stored func(error)) func([]byte) {
			done := func(_ *kgo.Record, err error) { stored(err) }
			return func(value []byte) {
				cl.Produce(context.Background(), &kgo.Record{Topic: topic, Value: value}, done)
			}
		},
		close: func() error {
			defer cl.Close()
			return cl.Flush(context.Background())
		},
	}, nil
}

func saramaProducer(addr, topic string) (producer, error) {
	c := sarama.NewConfig()
	c.Producer.Return.Successes = true
	c.Producer.RequiredAcks = sarama.WaitForAll
	p, err := sarama.NewAsyncProducer([]string{addr}, c)
	if err != nil {
		return producer{}, err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		successes, failures := p.Successes(), p.Errors()
		for successes != nil || failures != nil {
			select {
			case m, ok := <-successes:
				if !ok {
					successes = nil
					continue
				}
				m.Metadata.(func(error))(nil)
			case f, ok := <-failures:
				if !ok {
					failures = nil
					continue
				}
				f.Msg.Metadata.(func(error))(f.Err)
			}
		}
	}()
	return producer{
		sender: func(stored func(error)) func([]byte) {
			return func(value []byte) {
				p.Input() <- &sarama.ProducerMessage{Topic: topic, Value: sarama.ByteEncoder(value), Metadata: stored}
			}
		},
		close: func() error {
			p.AsyncClose()
			<-ended
			return nil
		},
	}, nil
}
