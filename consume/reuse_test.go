package consume_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/wire"
)

// lent is a connection that counts the answers which are read into the consumer's memory, by their places.
type lent struct {
	*conn.Conn
	mu     *sync.Mutex
	places map[*byte]int
}

func (c *lent) SendInto(ctx context.Context, req wire.Request, memory func(int) []byte, done func(wire.Response, error)) error {
	return c.Conn.SendInto(ctx, req, func(size int) []byte {
		b := memory(size)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.places[&b[0]]++
		return b
	}, done)
}

// While a slow program looks at its records further answers come, and some records are given again. With Reuse
// those of the last Poll stay as they are, and memory is used again; without it all stay.
func TestReuse(t *testing.T) {
	for _, reuse := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const partitions, each = 3, 200
			s, places, mu := private(t), map[*byte]int{}, new(sync.Mutex)
			m := cluster.New([]string{s.address}, func(a string) cluster.Conn { return &lent{conn.New(a, s.options), mu, places} })
			defer m.Close()
			topic := create(t, m, "a", partitions)
			value := func(partition int32, offset int) string {
				return strings.Repeat(fmt.Sprintf("%d %03d,", partition, offset), 200)
			}
			for p := range int32(partitions) {
				for i := 0; i < each; i += 2 {
					write(t, m, topic, p, value(p, i), value(p, i+1))
				}
			}
			r := read(t, m, consume.Options{Topics: []string{topic}, Reuse: reuse, MaxRecords: 5, PartitionBytes: 6000, BufferBytes: 60_000})
			defer r.close()
			var held []cluster.Record
			for n, polls := 0, 1; n < partitions*each; polls++ {
				records, err := r.Poll(enough(t))
				if err != nil {
					t.Fatal(err)
				}
				if reuse {
					held = nil
				}
				held = append(held, records...)
				if polls%7 == 0 {
					r.Again()
				} else {
					n += len(records)
				}
				time.Sleep(10 * time.Millisecond)
				for _, x := range held {
					if !bytes.Equal(x.Value, []byte(value(x.Partition, int(x.Offset)))) {
						t.Fatalf("reuse %v: record %d of partition %d has become %.20q", reuse, x.Offset, x.Partition, x.Value)
					}
				}
			}
			mu.Lock()
			defer mu.Unlock()
			answers := 0
			for _, n := range places {
				answers += n
			}
			if reuse && answers <= len(places) || !reuse && answers > 0 {
				t.Errorf("reuse %v: %d answers were read into %d places", reuse, answers, len(places))
			}
		})
	}
}
