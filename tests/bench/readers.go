package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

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
	return []reader{{"barnabas", ourReader(false)}, {"barnabas, Reuse", ourReader(true)}, {"franz-go", franzReader}, {"sarama", saramaReader}}
}

// readRounds is the number of interleaved rounds. The median is reported, because rounds vary by 20%.
const readRounds = 11

// compareReaders consumes the same records with each client library, and measures the client's cost per record.
func compareReaders(addr string) error {
	for _, load := range []struct{ size, partitions int }{{100, 4}, {1024, 4}, {1024, 64}} {
		size, topic := load.size, fmt.Sprintf("read-%d-%d", load.size, load.partitions)
		n := int(1e9 * *scale / float64(size+100))
		name := func(r reader) string {
			return fmt.Sprintf("consume, %d B, %d partitions, %s", size, load.partitions, r.name)
		}
		wanted := false
		for _, r := range readers() {
			wanted = wanted || strings.Contains(name(r), *only)
		}
		if !wanted {
			continue
		}
		if err := fillTopic(addr, topic, load.partitions, n, size); err != nil {
			return err
		}
		rounds := map[string][]usage{}
		for range readRounds {
			for _, r := range readers() {
				if !strings.Contains(name(r), *only) {
					continue
				}
				debug.FreeOSMemory() // Do not charge this reader for releasing the previous one's memory.
				used := currentUsage()
				if err := r.read(addr, topic, n); err != nil {
					return fmt.Errorf("%s: %w", name(r), err)
				}
				rounds[r.name] = append(rounds[r.name], currentUsage().since(used))
			}
		}
		for _, r := range readers() {
			if all := rounds[r.name]; all != nil {
				slices.SortFunc(all, func(a, b usage) int { return cmp.Compare(a.cpu, b.cpu) })
				all[readRounds/2].print(name(r), n)
			}
		}
	}
	return nil
}

func fillTopic(addr, topic string, partitions, n, size int) error {
	if err := barnabas("topic", "create", topic, "-b", addr, "-p", fmt.Sprint(partitions), "-c", "durability=os"); err != nil {
		return err
	}
	p, err := ourProducer(addr, topic)
	if err != nil {
		return err
	}
	var failed error
	send := p.sender(func(err error) { failed = cmp.Or(failed, err) })
	value := make([]byte, size)
	for range n {
		send(value)
	}
	err = p.close()
	return cmp.Or(failed, err)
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
