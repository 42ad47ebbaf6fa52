//go:build integration

package embedded

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/broker"
)

// A record goes in and comes out, with and without a port.
func TestEmbeddedBrokerServesClient(t *testing.T) {
	private, err := broker.Start(t.Context(), broker.Options{Private: true})
	if err != nil {
		t.Fatal(err)
	}
	defer private.Close()
	for _, b := range []*broker.Broker{barnabastest.Start(t), barnabastest.Cluster(t, 3)[2], private} {
		dial := new(net.Dialer).DialContext
		if b == private {
			dial = b.DialContext
		}
		c, err := kgo.NewClient(kgo.SeedBrokers(b.Address()), kgo.Dialer(dial), kgo.ConsumeTopics("letters"), kgo.DefaultProduceTopic("letters"), kgo.AllowAutoTopicCreation(),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		if err != nil {
			t.Fatal(err)
		}
		if err := c.ProduceSync(t.Context(), kgo.StringRecord("hello, K.")).FirstErr(); err != nil {
			t.Error(err)
		}
		if r := c.PollFetches(t.Context()).Records(); len(r) != 1 || string(r[0].Value) != "hello, K." {
			t.Errorf("%v", r)
		}
		c.Close()
	}
}
