package simulation

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// inBothLayouts runs f against three combined nodes, and against three brokers with a separate controller.
// Every node has the given settings.
func inBothLayouts(t *testing.T, settings []string, f func(t *testing.T, c *Cluster)) {
	t.Helper()
	t.Run("combined", func(t *testing.T) {
		withNetwork(t, func(t *testing.T, c *Cluster) {
			must(t, c.add(t, "", settings), c.add(t, "10.0.0.1:9092", settings), c.add(t, "10.0.0.1:9092", settings))
			f(t, c)
		})
	})
	t.Run("separate controller", func(t *testing.T) { withDedicatedControllers(t, 3, 1, f, settings...) })
}

// addPlainWriter creates a topic with three replicas and only the given topic settings.
func (c *Cluster) addPlainWriter(t *testing.T, partitions int, configs map[string]string) *writer {
	t.Helper()
	w := newWriter(c.net, len(c.writers), c.rng, c.seeds)
	c.writers = append(c.writers, w)
	must(t, w.create(partitions, configs), c.Settle())
	return w
}

// produceOnce sends one acks=all record to partition 0 and returns the first error code that is not about routing.
func (w *writer) produceOnce(t *testing.T) wire.ErrorCode {
	t.Helper()
	b := record.NewBuilder(record.BuilderOptions{})
	must(t, b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("value")}))
	_, batch, err := b.Build(nil)
	must(t, err)
	var code wire.ErrorCode
	must(t, w.retry(func() error {
		r, err := w.send(0, batch, nil)
		if code = wire.ErrorCode(r.ErrorCode); code == wire.NotLeaderOrFollower {
			return code
		}
		return err
	}))
	return code
}

// setClusterDefault sets a dynamic default for all brokers.
func (c *Cluster) setClusterDefault(t *testing.T, key, value string) {
	t.Helper()
	q := wire.NewIncrementalAlterConfigsRequest()
	x := wire.Extend(&q.Resources)
	k := wire.Extend(&x.Configs)
	x.ResourceType, k.Name, k.Value = int8(metadata.ResourceBroker), key, &value
	r, err := peers.As[*wire.IncrementalAlterConfigsResponse](c.requestOnce(c.seeds[0], conn.Options{}, q))
	must(t, err)
	must(t, errorOf(r.Responses[0].ErrorCode))
}

// brokerSetting returns the effective value of a setting on the broker at index i.
func (c *Cluster) brokerSetting(t *testing.T, i int, key string) string {
	t.Helper()
	q := wire.NewDescribeConfigsRequest()
	x := wire.Extend(&q.Resources)
	x.ResourceType, x.ResourceName, x.ConfigurationKeys = int8(metadata.ResourceBroker), fmt.Sprint(c.nodes[i].current.broker.NodeID()), []string{key}
	r, err := peers.As[*wire.DescribeConfigsResponse](c.requestOnce(c.seeds[i], conn.Options{}, q))
	must(t, err)
	must(t, errorOf(r.Results[0].ErrorCode))
	return *r.Results[0].Configs[0].Value
}

// logCapture collects the log output of several nodes.
type logCapture struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logCapture) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *logCapture) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

// restartWith restarts all nodes with additional settings and returns what they log from then on.
func (c *Cluster) restartWith(t *testing.T, settings ...string) *logCapture {
	t.Helper()
	logs := new(logCapture)
	var err error
	for _, n := range c.nodes {
		err = errors.Join(err, n.stop())
		n.options = append(n.options[:len(n.options):len(n.options)], settings...)
		n.log = slog.New(slog.NewTextHandler(logs, nil))
	}
	must(t, err, c.startTogether(), c.Settle())
	time.Sleep(5 * time.Second)
	return logs
}

// With min.insync.replicas in the configuration file, acks=all is rejected as soon as the ISR is smaller.
func TestMinISRFromConfiguration(t *testing.T) {
	inBothLayouts(t, []string{"min.insync.replicas=3"}, func(t *testing.T, c *Cluster) {
		writers := []*writer{c.addPlainWriter(t, 1, nil), c.addPlainWriter(t, 1, map[string]string{"replication.mode": "chain"})}
		expect := func(want wire.ErrorCode) {
			for _, w := range writers {
				if got := w.produceOnce(t); got != want {
					t.Errorf("produce to %s: %v, want %v", w.topic, got, want)
				}
			}
		}
		expect(wire.None)
		must(t, c.nodes[2].stop())
		time.Sleep(time.Second)
		expect(wire.NotEnoughReplicas)
	})
}

// A cluster that was bootstrapped with a cluster-wide min.insync.replicas of 1 adopts the configured value, once. A
// value that an administrator sets afterwards survives restarts.
func TestMinISRIsRepaired(t *testing.T) {
	const key, repaired, overridden = "min.insync.replicas", "raised the cluster-wide min.insync.replicas", "is overridden by the cluster-wide value"
	inBothLayouts(t, nil, func(t *testing.T, c *Cluster) {
		c.addPlainWriter(t, 1, nil)
		logs := c.restartWith(t, key+"=2")
		if got := c.brokerSetting(t, 1, key); got != "2" || logs.count(repaired) != 1 {
			t.Fatalf("%s is %s after %d repairs, want 2 after 1", key, got, logs.count(repaired))
		}
		c.setClusterDefault(t, key, "1")
		logs = c.restartWith(t)
		if got := c.brokerSetting(t, 1, key); got != "1" || logs.count(overridden) != len(c.nodes) {
			t.Errorf("%s is %s with %d warnings, want the administrator's 1 and a warning on each node", key, got, logs.count(overridden))
		}
	})
}
