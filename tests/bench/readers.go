package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	routing "github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
)

// reader consumes n records from the start of a topic, the way a library's users would.
type reader struct {
	name string
	read func(addr, topic string, n int) error
}

func readers() []reader {
	return []reader{{"barnabas", ourReader(false)}, {"barnabas, Reuse", ourReader(true)}, {"franz-go", franzReader}, {"sarama", saramaReader}, {bareLoop, bareReader}}
}

// compareReaders consumes the same records with each client library, and measures the client's cost per record.
func compareReaders(addr string) error {
	for _, load := range append(clientLoads(64), clientLoad{size: 1024, partitions: 4}) {
		topic, runs := load.topic("read"), map[string]func() error{}
		for _, r := range readers() {
			runs[fmt.Sprintf("consume, %s, %s", load, r.name)] = func() error { return r.read(addr, topic, load.records()) }
		}
		if err := compareCosts(load.records(), func() error { return fillTopic(addr, topic, load) }, runs); err != nil {
			return err
		}
	}
	return nil
}

func fillTopic(addr, topic string, load clientLoad) error {
	if err := barnabas("topic", "create", topic, "-b", addr, "-p", fmt.Sprint(load.partitions), "-c", "durability=os"); err != nil {
		return err
	}
	return library{produce: ourProducer}.write(addr, topic, load, orderText())
}

func ourReader(reuse bool) func(addr, topic string, n int) error {
	return func(addr, topic string, n int) error {
		ctx := context.Background()
		m := routing.New([]string{addr}, func(a string) routing.Conn { return conn.New(a, conn.Options{}) })
		c := consume.New(m, consume.Options{Topics: []string{topic}, Reuse: reuse})
		for n > 0 {
			records, err := c.Poll(ctx)
			if err != nil {
				return err
			}
			n -= len(records)
		}
		return errors.Join(c.Close(ctx), m.Close())
	}
}

func franzReader(addr, topic string, n int) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer c.Close()
	for n > 0 {
		f := c.PollFetches(context.Background())
		if err := f.Err(); err != nil {
			return err
		}
		f.EachRecord(func(*kgo.Record) { n-- })
	}
	return nil
}

func saramaReader(addr, topic string, n int) error {
	c, err := sarama.NewConsumer([]string{addr}, sarama.NewConfig())
	if err != nil {
		return err
	}
	defer c.Close()
	all := make(chan *sarama.ConsumerMessage, 256)
	partitions, err := c.Partitions(topic)
	if err != nil {
		return err
	}
	for _, p := range partitions {
		part, err := c.ConsumePartition(topic, p, sarama.OffsetOldest)
		if err != nil {
			return err
		}
		defer part.AsyncClose() // Close would wait for the pending fetch of each partition in turn.
		go func() {
			for m := range part.Messages() {
				all <- m
			}
		}()
	}
	for ; n > 0; n-- {
		<-all
	}
	return nil
}
