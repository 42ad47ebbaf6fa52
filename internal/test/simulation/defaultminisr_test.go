package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// replaceSettings replaces all settings of the topic, as tools do that remove undeclared settings.
func (w *writer) replaceSettings(t *testing.T, settings ...string) {
	t.Helper()
	q := wire.NewAlterConfigsRequest()
	x := wire.Extend(&q.Resources)
	x.ResourceType, x.ResourceName = int8(metadata.ResourceTopic), w.topic
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		k := wire.Extend(&x.Configs)
		k.Name, k.Value = key, &value
	}
	must(t, w.succeed(w.seeds[0], q))
}

// expectMinISR checks the topic's min.insync.replicas and its source, followed by the same for each synonym.
func (w *writer) expectMinISR(t *testing.T, when string, want ...any) {
	t.Helper()
	time.Sleep(time.Second) // All nodes apply the change.
	q := wire.NewDescribeConfigsRequest()
	q.IncludeSynonyms = true
	x := wire.Extend(&q.Resources)
	x.ResourceType, x.ResourceName, x.ConfigurationKeys = int8(metadata.ResourceTopic), w.topic, []string{"min.insync.replicas"}
	r, err := peers.As[*wire.DescribeConfigsResponse](w.request(w.seeds[0], q))
	must(t, firstError(r, err))
	e := r.Results[0].Configs[0]
	got := []any{*e.Value, config.Source(e.ConfigSource)}
	for _, y := range e.Synonyms {
		got = append(got, *y.Value, config.Source(y.Source))
	}
	if fmt.Sprintln(got...) != fmt.Sprintln(want...) {
		t.Errorf("%s: %v, want %v", when, got, want)
	}
}

// The default of 2 is not reported as a topic setting, returns when a topic setting is removed, and gives way to a
// cluster-wide value.
func TestDefaultMinISRIsNotATopicSetting(t *testing.T) {
	inBothLayouts(t, nil, func(t *testing.T, c *Cluster) {
		const own, all, byDefault = config.DynamicTopic, config.DynamicDefaultBroker, config.Default
		w := c.addPlainWriter(t, 1, nil)
		declared := c.addPlainWriter(t, 1, map[string]string{"min.insync.replicas": "2"}) // As earlier releases stored the default.
		w.expectMinISR(t, "new", 2, byDefault, 2, byDefault)
		declared.expectMinISR(t, "declared", 2, own, 2, own, 2, byDefault)
		w.replaceSettings(t, "retention.ms=-1")
		w.expectMinISR(t, "other settings replaced", 2, byDefault, 2, byDefault)
		w.replaceSettings(t, "min.insync.replicas=1")
		w.expectMinISR(t, "overridden", 1, own, 1, own, 2, byDefault)

		remove := wire.NewIncrementalAlterConfigsRequest()
		x := wire.Extend(&remove.Resources)
		x.ResourceType, x.ResourceName = int8(metadata.ResourceTopic), w.topic
		k := wire.Extend(&x.Configs)
		k.Name, k.ConfigOperation = "min.insync.replicas", 1
		must(t, w.succeed(w.seeds[0], remove))
		w.expectMinISR(t, "override deleted", 2, byDefault, 2, byDefault)
		declared.replaceSettings(t)
		declared.expectMinISR(t, "override no longer declared", 2, byDefault, 2, byDefault)

		declared.replaceSettings(t, "min.insync.replicas=+2")
		c.setClusterDefault(t, "min.insync.replicas", "3")
		w.expectMinISR(t, "cluster-wide 3", 3, all, 3, all, 1, byDefault)
		declared.expectMinISR(t, "declared, and cluster-wide 3", 2, own, 2, own, 3, all, 1, byDefault)
		c.setClusterDefault(t, "min.insync.replicas", "1")
		w.replaceSettings(t)
		w.expectMinISR(t, "cluster-wide 1", 1, all, 1, all, 1, byDefault)
	})
}

// A topic whose settings were all removed still rejects acks=all with one replica in sync.
func TestDefaultMinISRIsEnforced(t *testing.T) {
	withDedicatedControllers(t, 3, 1, func(t *testing.T, c *Cluster) {
		w := c.addPlainWriter(t, 1, nil)
		w.replaceSettings(t)
		c.nodes[1].crash(kill, 0)
		c.nodes[2].crash(kill, 0)
		w.seeds = c.seeds[:1]
		time.Sleep(20 * time.Second)
		if got := w.produceOnce(t); got != wire.NotEnoughReplicas {
			t.Errorf("produce with one replica in sync: %v", got)
		}
	})
}
