package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	client "github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/consume"
)

const (
	handlerTime    = 10 * time.Millisecond
	handlerWorkers = 200
	handlerRecords = 100_000
	handlerKeys    = 10_000
)

// measureHandlers compares the rate of Handle with that of workers that never wait for a record.
func measureHandlers(addr string) error {
	if !selects("handle") {
		return nil
	}
	ctx, topics := context.Background(), []string{"handled"}
	cl, err := client.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer cl.Close()
	records, value := make([]client.Record, handlerRecords), make([]byte, 1024)
	for i := range records {
		records[i] = client.Record{Topic: topics[0], Key: fmt.Append(nil, i%handlerKeys), Value: value}
	}
	earliest := map[admin.Resource][]admin.Change{{Kind: admin.GroupResource, Name: "share"}: {{Name: "share.auto.offset.reset", Value: "earliest"}}}
	err = errors.Join(cl.Admin().CreateTopics(ctx, admin.NewTopic{Name: topics[0], Partitions: 4}),
		cl.Admin().IncrementalAlterConfigs(ctx, earliest), cl.Produce(ctx, records...))
	if err != nil {
		return err
	}
	o := consume.HandleOptions{Workers: handlerWorkers}
	if err := measureHandler("no client", workWithoutClient); err != nil {
		return err
	}
	err = measureHandler("consumer group", func(ctx context.Context, work func() error) error {
		c := cl.Consumer(consume.Options{Group: "consumer", Topics: topics})
		return c.Handle(ctx, o, func(context.Context, client.Record) error { return work() })
	})
	return errors.Join(err, measureHandler("share group", func(ctx context.Context, work func() error) error {
		c := cl.ShareConsumer(consume.ShareOptions{Group: "share", Topics: topics})
		return c.Handle(ctx, o, func(context.Context, consume.Delivery) error { return work() })
	}))
}

// workWithoutClient shows the rate that this machine allows, on which a sleep takes longer than it should.
func workWithoutClient(ctx context.Context, work func() error) error {
	var workers sync.WaitGroup
	for range handlerWorkers {
		workers.Go(func() {
			for ctx.Err() == nil && work() == nil {
			}
		})
	}
	workers.Wait()
	return nil
}

// measureHandler measures from the start of the first record to the end of the last.
func measureHandler(name string, handle func(ctx context.Context, work func() error) error) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	began := sync.OnceValue(time.Now)
	var handled, busy atomic.Int64
	return handle(ctx, func() error {
		first, start := began(), time.Now()
		time.Sleep(handlerTime)
		if busy.Add(int64(time.Since(start))); handled.Add(1) == handlerRecords {
			took := time.Since(first)
			rate := handlerRecords / took.Seconds()
			fmt.Printf("handle, %-15s %6.0f records/s  %.2f of the ideal rate  workers busy for %.2f of the time\n",
				name, rate, rate*handlerTime.Seconds()/handlerWorkers, float64(busy.Load())/float64(took*handlerWorkers))
			stop()
		}
		return nil
	})
}
