package simulation

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// A topic is protected by its own setting, or else by the cluster's default, whichever node gets the request and
// however the request names the topic.
func TestDeletionProtection(t *testing.T) {
	inBothLayouts(t, nil, func(t *testing.T, c *Cluster) {
		own := c.addPlainWriter(t, 1, map[string]string{"deletion.protection": "true"})
		inherits := c.addPlainWriter(t, 1, nil)
		expect := func(w *writer, want wire.ErrorCode, node int, topic wire.DeleteTopicsRequestDeleteTopicState) {
			t.Helper()
			q := wire.NewDeleteTopicsRequest()
			q.TimeoutMs, q.Topics = 3000, append(q.Topics, topic)
			r, err := peers.As[*wire.DeleteTopicsResponse](w.request(c.seeds[node], q))
			must(t, err)
			result := r.Responses[0]
			if got := wire.ErrorCode(result.ErrorCode); got != want {
				t.Fatalf("deleting %s through node %d: %v, want %v", w.topic, node, got, want)
			}
			if want != wire.None && !strings.HasSuffix(*result.ErrorMessage, "config set topic "+w.topic+" deletion.protection=false") {
				t.Errorf("the error does not say how to lift the protection: %s", *result.ErrorMessage)
			}
		}
		isProtectedUntilLifted := func(w *writer) {
			t.Helper()
			for node := range 3 {
				expect(w, wire.PolicyViolation, node, wire.DeleteTopicsRequestDeleteTopicState{Name: &w.topic})
				expect(w, wire.PolicyViolation, node, wire.DeleteTopicsRequestDeleteTopicState{TopicID: w.id})
			}
			w.replaceSettings(t, "deletion.protection=false")
			expect(w, wire.None, 0, wire.DeleteTopicsRequestDeleteTopicState{Name: &w.topic})
		}
		isProtectedUntilLifted(own)
		c.setClusterDefault(t, "deletion.protection", "true")
		isProtectedUntilLifted(inherits)

		q := wire.NewIncrementalAlterConfigsRequest()
		x := wire.Extend(&q.Resources)
		k := wire.Extend(&x.Configs)
		x.ResourceType, x.ResourceName, k.Name, k.Value = int8(metadata.ResourceBroker), fmt.Sprint(c.nodes[0].current.broker.NodeID()), "deletion.protection", new("false")
		if err := own.succeed(c.seeds[0], q); !errors.Is(err, wire.InvalidConfig) {
			t.Errorf("a value for one broker: %v", err)
		}
	})
}
