package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The fleet is the load of many small applications: idempotent producers of keyed lz4 events, and groups that read them.
const (
	fleetTopic                      = "events"
	eventPartitions, fleetProducers = 48, 60
	fleetGroups, fleetMembers       = 2, 3
	// A cold JVM is slow to deliver the first record. After that, fleetSettleTime lets all members join.
	fleetStartTimeout = 2 * time.Minute
	fleetSettleTime   = 10 * time.Second
)

// compareFleets runs the fleet against three nodes with TLS. Each system has its default durability.
func compareFleets(rate int) error {
	certificate := filepath.Join(*dir, "broker.pem")
	if err := writeCertificate(certificate); err != nil {
		return err
	}
	text, err := os.ReadFile(certificate)
	if err != nil {
		return err
	}
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(text)
	var first fleetResult
	for i, s := range systemsWith(certificate) {
		r, err := s.measureFleet(trust, certificate, rate)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		fmt.Printf("fleet, %d/s, %s: p50 %.1f  p99 %.1f ms; for each record %s\n", rate, s.name, r.p50, r.p99, r.cost)
		if i == 0 {
			first = r
		} else {
			fmt.Println("  this build / the other:", formatRatio("CPU", first.cost.micros, r.cost.micros), formatRatio("p99", first.p99, r.p99))
		}
	}
	return nil
}

type fleetResult struct {
	cost     work // For each record.
	p50, p99 float64
}

// applications are the running clients of the fleet.
type applications struct {
	options []kgo.Opt
	fail    context.CancelCauseFunc

	mu     sync.Mutex
	delays []time.Duration // From the scheduled send time, for each delivery of the current round.
}

func (s system) measureFleet(trust *tls.Config, certificate string, rate int) (r fleetResult, err error) {
	c, err := s.start()
	defer c.close()
	if err == nil {
		err = barnabas("topic", "create", fleetTopic, "-b", c.addr(), "--ca", certificate, "-p", fmt.Sprint(eventPartitions),
			"--replicas", fmt.Sprint(clusterSize), "-c", "min.insync.replicas=2")
	}
	if err != nil {
		return r, err
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	a := &applications{options: []kgo.Opt{kgo.SeedBrokers(c.addr()), kgo.DialTLSConfig(trust)}, fail: cancel}
	for i := range fleetGroups * fleetMembers {
		running.Go(func() { cancel(a.consume(ctx, fmt.Sprint("group-", i%fleetGroups))) })
	}
	for i := range fleetProducers {
		running.Go(func() { cancel(a.produce(ctx, rand.New(rand.NewPCG(1, uint64(i))), float64(rate)/fleetProducers)) })
	}
	for began := time.Now(); len(a.takeDelays()) == 0 && ctx.Err() == nil && time.Since(began) < fleetStartTimeout; {
		time.Sleep(time.Second)
	}
	time.Sleep(fleetSettleTime)
	history, err := c.processes().untilSteady(*warmUpRounds, func() (cost float64, err error) {
		r, err = a.measureRound(c)
		return r.cost.micros, errors.Join(err, context.Cause(ctx))
	})
	fmt.Printf("%s, all rounds: %s µs of CPU per record\n", s.name, history)
	return r, err
}

func (a *applications) measureRound(c cluster) (fleetResult, error) {
	before, beforeErr := c.processes().work()
	a.takeDelays()
	time.Sleep(time.Duration(*seconds * float64(time.Second)))
	after, err := c.processes().work()
	delays := a.takeDelays()
	if len(delays) == 0 {
		return fleetResult{}, errors.New("no record has arrived")
	}
	slices.Sort(delays)
	millis := func(percent int) float64 { return 1e3 * delays[len(delays)*percent/100].Seconds() }
	return fleetResult{after.perRecordSince(before, float64(len(delays))/fleetGroups), millis(50), millis(99)}, errors.Join(beforeErr, err)
}

func (a *applications) takeDelays() (delays []time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delays, a.delays = a.delays, nil
	return delays
}

// produce sends records at random times. The key of each is the time at which it was due.
func (a *applications) produce(ctx context.Context, random *rand.Rand, rate float64) error {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.DefaultProduceTopic(fleetTopic), kgo.ProducerLinger(5 * time.Millisecond), kgo.ProducerBatchCompression(kgo.Lz4Compression()),
	}, a.options...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	for due := time.Now(); ctx.Err() == nil; due = due.Add(time.Duration(random.ExpFloat64() / rate * float64(time.Second))) {
		time.Sleep(time.Until(due))
		key := binary.BigEndian.AppendUint64(nil, uint64(due.UnixNano()))
		client.Produce(ctx, &kgo.Record{Key: key, Value: newEvent(random)}, func(_ *kgo.Record, err error) {
			if err != nil {
				a.fail(err)
			}
		})
	}
	return nil
}

func (a *applications) consume(ctx context.Context, group string) error {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(fleetTopic), kgo.FetchMaxWait(500 * time.Millisecond),
	}, a.options...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.delays = append(a.delays, time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(r.Key)))))
		})
	}
	return nil
}
