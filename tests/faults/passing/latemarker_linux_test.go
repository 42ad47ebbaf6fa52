//go:build integration && cgo

package passing

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"

	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/wire"
)

// librdkafka has no transaction version 2. A proxy stands in for the kernel that resends a marker after a long cut.
func TestLateMarkerEndsNoLaterTransaction(t *testing.T) {
	t.Parallel()
	c := node.NewCluster(t, "listener.security.protocol.map=CLIENTS:PLAINTEXT,NODES:PLAINTEXT", "inter.broker.listener.name=NODES",
		"cluster.bootstrap.expect=3", "transaction.state.log.num.partitions=1")
	delay := &markerDelay{held: make(chan func(), 1)}
	nodes := []string{node.FreeAddr(t), node.FreeAddr(t), node.FreeAddr(t)}
	for i, address := range nodes {
		clients := "CLIENTS://" + node.FreeAddr(t)
		c.Add(i+1, "listeners="+clients+",NODES://"+address, "advertised.listeners="+clients+",NODES://"+delay.proxy(t, address), "cluster.join="+strings.Join(nodes, ","))
	}
	c.Launch()
	c.AwaitHealthy(stepTimeout)
	const partitions = 6
	c.Run("topic create orders --partitions", strconv.Itoa(partitions))
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	producer, err := kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": strings.Join(c.Seeds(), ","), "transactional.id": "shop"})
	must(t, err)
	defer producer.Close()
	must(t, producer.InitTransactions(ctx))
	write := func(value string) {
		must(t, producer.BeginTransaction())
		delivered := make(chan kafka.Event, 1)
		for p := range int32(partitions) {
			must(t, producer.Produce(&kafka.Message{TopicPartition: kafka.TopicPartition{Topic: new("orders"), Partition: p}, Value: []byte(value)}, delivered))
			must(t, (<-delivered).(*kafka.Message).TopicPartition.Error)
		}
	}
	write("aborted")
	must(t, producer.AbortTransaction(ctx))
	write("committed")
	select {
	case deliver := <-delay.held:
		deliver()
	default:
		t.Fatal("no marker was held back")
	}
	must(t, producer.CommitTransaction(ctx))
	if counts := countValues(t, c, "orders"); !maps.Equal(counts, map[string]int{"committed": partitions}) {
		t.Errorf("a consumer reads %v", counts)
	}
}

// markerDelay holds back the first WriteTxnMarkers request between nodes, and closes its sender's connection.
type markerDelay struct {
	hasHeld atomic.Bool
	held    chan func() // The function delivers the request, and waits for the response.
}

// proxy returns an address that leads to target.
func (d *markerDelay) proxy(t *testing.T, target string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			go d.relay(in, target)
		}
	}()
	return l.Addr().String()
}

func (d *markerDelay) relay(in net.Conn, target string) {
	defer in.Close()
	out, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	var responding sync.WaitGroup
	responding.Go(func() {
		_, _ = io.Copy(in, out) // The response to a held request fails on the closed connection.
		in.Close()
	})
	for {
		var frame bytes.Buffer
		var size uint32
		if err = binary.Read(io.TeeReader(in, &frame), binary.BigEndian, &size); err == nil {
			_, err = io.CopyN(&frame, in, int64(size))
		}
		if err != nil {
			out.Close()
			return
		}
		if wire.Key(binary.BigEndian.Uint16(frame.Bytes()[wire.FrameSizeBytes:])) == wire.WriteTxnMarkersKey && !d.hasHeld.Swap(true) {
			d.held <- func() {
				defer out.Close()
				_, _ = frame.WriteTo(out)
				responding.Wait()
			}
			return
		}
		_, _ = frame.WriteTo(out) // After a failure, the other goroutine closes the connection.
	}
}
