package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const regionRoundTrip = 50 * time.Millisecond

// mirrorBench has a source and a target. The mirror and MirrorMaker 2 reach the source through a link.
type mirrorBench struct {
	source, target *broker
	distant        string
	started        scope
}

// compareMirrors measures a mirror beside follower replication and MirrorMaker 2, between Barnabas brokers.
func compareMirrors() (err error) {
	m := new(mirrorBench)
	defer m.started.close()
	port, link, err := openLink(regionRoundTrip)
	if err != nil {
		return err
	}
	defer link.Close()
	m.distant = link.Addr().String()
	m.source, m.target = m.serve("source", port), m.serve("target", 0)
	for _, part := range []struct {
		name    string
		measure func() error
	}{{"promote", m.measurePromotion}, {"idle", m.measureIdle}, {"copy", m.measureCopies}} {
		if strings.Contains(part.name, *only) {
			if err := part.measure(); err != nil {
				return err
			}
		}
	}
	return nil
}

// serve starts a broker. If linked is a port, the broker also listens there, behind the link.
func (m *mirrorBench) serve(name string, linked int, settings ...string) *broker {
	if linked != 0 {
		addr := node.FreeAddr(&m.started)
		settings = append(settings, fmt.Sprintf("listeners=PLAINTEXT://%s,FAR://127.0.0.1:%d", addr, linked),
			fmt.Sprintf("advertised.listeners=PLAINTEXT://%s,FAR://%s", addr, m.distant),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,FAR:PLAINTEXT")
	}
	b := serve(*program, append(settings, "log.segment.delete.delay.ms=0"))
	b.name = name
	m.started.Cleanup(b.close)
	return b
}

// do runs commands against the broker, until one fails.
func (b *broker) do(commands ...string) error {
	for _, line := range commands {
		if err := barnabas(append(strings.Fields(line), "-b", b.addr, "--timeout", "4m")...); err != nil {
			return err
		}
	}
	return nil
}

func (m *mirrorBench) measurePromotion() error {
	if err := cmp.Or(m.source.do("topic create thousand -p 1000"), fill(m.source, "thousand", 1000)); err != nil {
		return err
	}
	if err := cmp.Or(m.target.do("mirror create thousand --source "+m.distant), awaitRecords(m.target, "thousand", 1000)); err != nil {
		return err
	}
	began := time.Now()
	if err := m.target.do("mirror promote thousand"); err != nil {
		return err
	}
	fmt.Printf("promote 1,000 partitions: %v\n", time.Since(began).Round(10*time.Millisecond))
	return cmp.Or(m.source.do("topic delete thousand"), m.target.do("topic delete thousand"))
}

// measureIdle compares a new broker with idle mirror partitions to one with as many ordinary partitions.
func (m *mirrorBench) measureIdle() error {
	var names string
	for i := range 100 {
		names += fmt.Sprint(" idle", i)
	}
	ordinary, mirrored := m.serve("ordinary", 0), m.serve("mirrored", 0)
	create := "topic create -p 100" + names
	if err := m.source.do(create); err != nil {
		return err
	}
	if err := cmp.Or(ordinary.do(create), mirrored.do("mirror create idle --topics idle.* --source "+m.distant)); err != nil {
		return err
	}
	time.Sleep(30 * time.Second)
	return cmp.Or(ordinary.printIdle(), mirrored.printIdle(), mirrored.do("mirror pause idle"), m.source.do("topic delete"+names))
}

func (b *broker) printIdle() error {
	before, beforeErr := processes{b.PID()}.cpu()
	time.Sleep(time.Minute)
	after, afterErr := processes{b.PID()}.cpu()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", b.PID()))
	resident := regexp.MustCompile(`VmRSS:.*`).Find(status)
	fmt.Printf("10,000 idle %s partitions: %.1f%% of a core, %s\n", b.name, 100*(after-before).Minutes(), resident)
	return cmp.Or(beforeErr, afterErr, err)
}

// fill writes uncompressed records of 1 KiB, in batches of 16 KiB.
func fill(b *broker, topic string, records int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.addr), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(16<<10),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	value, result := make([]byte, 1<<10), kgo.AbortingFirstErrPromise(client)

	for range records {
		client.Produce(context.Background(), kgo.SliceRecord(value), result.Promise())
	}
	return result.Err()
}

// awaitRecords waits until a topic has a number of records.
func awaitRecords(b *broker, topic string, records int) error {
	client, err := kadm.NewOptClient(kgo.SeedBrokers(b.addr), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		total := 0
		ends, _ := client.ListEndOffsets(ctx, topic) // The topic may not exist yet.
		if ends.Each(func(o kadm.ListedOffset) { total += int(o.Offset) }); total >= records {
			return nil
		}
	}
	return fmt.Errorf("%s does not reach %d records on the %s", topic, records, b.name)
}
