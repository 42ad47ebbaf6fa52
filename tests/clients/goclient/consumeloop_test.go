//go:build integration

package goclient

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
)

// A record that the loop has not finished is redelivered to the same group.
func consumeLoop(t *testing.T, s *testCluster) {
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	cl, err := barnabas.Dial(ctx, s.addr, barnabas.ClientID("reader"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	s.create(t, admin.NewTopic{Name: "letters", Partitions: 1})
	for i := range 10 {
		if err := cl.Produce(ctx, barnabas.Record{Topic: "letters", Value: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
	}
	next := 0
	for _, until := range []int{3, 3, 7, 9} {
		for rec, err := range cl.Consume(ctx, "letters", barnabas.Group("loopers")) {
			if err != nil {
				t.Fatal(err)
			}
			if string(rec.Value) != fmt.Sprint(next) {
				t.Fatalf("record %s was delivered, want %d", rec.Value, next)
			}
			if next == until { // Processing failed.
				break
			}
			next++
		}
	}
	short, stop := context.WithCancel(ctx)
	defer stop()
	seen := 0
	for _, err := range cl.Consume(short, "letters") {
		if err == nil {
			if seen++; seen == 10 {
				stop()
			}
		} else if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}
	if seen != 10 {
		t.Errorf("without a group %d records are given", seen)
	}
}
