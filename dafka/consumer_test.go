package dafka

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

func TestSlowApplicationIsNotBlamedOnTheStores(t *testing.T) {
	var c *Consumer
	var log strings.Builder
	now := time.Now().Add(time.Hour) // The consumer's own timer stays behind.
	stall := func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		head := rfc46.Message{Kind: rfc46.Head, Subject: []byte("t"), Address: []byte("P"), Sequence: 9, Detail: &rfc46.Detail{Members: rfc46.Members{{ID: "A"}}}}
		for range 120 {
			now = now.Add(time.Second)
			c.machine.Handle(now, &head, nil, "P")
			c.machine.Tick(now)
		}
		c.applyEffectsLocked()
		return log.String()
	}
	config := configWithoutTower()
	config.Consumer.Reset = Earliest
	c, err := NewConsumer(ConsumerOptions{
		Config: config, Log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Sink: func([]Record) {
			if text := stall(); strings.Contains(text, "remove-store") {
				t.Errorf("while the application is busy: %s", text)
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close(t.Context()) }()
	if err := c.Subscribe("t"); err != nil {
		t.Fatal(err)
	}
	c.deliver(batch{records: []Record{{Topic: "t", Producer: "Q"}}})
	if text := stall(); !strings.Contains(text, "remove-store") {
		t.Errorf("while the application is idle: %q", text)
	}
}
