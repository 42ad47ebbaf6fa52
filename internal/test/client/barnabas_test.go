package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/produce"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The error for an unreachable advertised address names the address and the setting to change.
func TestUnreachableAdvertisedAddressIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const unreachable = "127.0.0.1:1"
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		b := testnode.StartPrivate(t, "advertised.listeners=PLAINTEXT://"+unreachable)
		cl, err := barnabas.Dial(ctx, b.Address(), barnabas.Dialer(func(ctx context.Context, address string) (net.Conn, error) {
			if address == unreachable {
				return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
			}
			return b.DialContext(ctx, "tcp", address)
		}))
		must(t, err)
		defer cl.Close()
		err = cl.Produce(ctx, barnabas.Record{Topic: "letters"})
		if err == nil || !strings.Contains(err.Error(), unreachable) || !strings.Contains(err.Error(), "advertised.listeners") {
			t.Errorf("%v", err)
		}
	})
}

// One of three nodes stops during a transaction, while it is the coordinator and leads one of the partitions. Only
// the committed records are visible, once and in order.
func TestTransactionSurvivesCoordinatorFailure(t *testing.T) {
	//test:race
	nodes := barnabastest.Cluster(t, 3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cl, err := barnabas.Dial(ctx, nodes[0].Address())
	must(t, err)
	defer cl.Close()
	must(t, cl.Admin().CreateTopics(ctx, admin.NewTopic{Name: "letters", Partitions: 3, Replicas: 3}))
	p := cl.Producer(produce.Options{TransactionalID: "crier", Partitioner: produce.ManualPartitioner})
	defer p.Close(ctx)
	write := func(value string) {
		for i := range int32(3) {
			must(t, p.Produce(ctx, barnabas.Record{Topic: "letters", Partition: i, Value: []byte(value)}))
		}
	}
	must(t, p.Begin(ctx))
	write("aborted")
	must(t, errors.Join(p.Abort(ctx), p.Begin(ctx)))
	write("a")
	b, err := cl.Cluster().Coordinator(ctx, cluster.OfTransaction, "crier")
	must(t, err)
	for _, n := range nodes {
		if n.Address() == b.(*conn.Conn).Address() {
			must(t, n.Close())
		}
	}
	if x, err := cl.Admin().Transaction(ctx, "crier"); err != nil || x.State != "Ongoing" {
		t.Fatalf("%+v, %v", x, err)
	}
	write("b")
	must(t, p.Commit(ctx))
	var got [3]string
	n := 0
	for r, err := range cl.Consume(ctx, "letters", barnabas.Committed()) {
		must(t, err)
		got[r.Partition] += string(r.Value)
		if n++; n == 6 {
			break
		}
	}
	if fmt.Sprint(got) != "[ab ab ab]" {
		t.Errorf("%q are committed", got)
	}
}
