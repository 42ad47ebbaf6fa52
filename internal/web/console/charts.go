package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/histogram"
	"github.com/barnabas-log/barnabas/internal/ops/groups"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
)

// Traffic holds a broker's counters since its start.
type Traffic struct {
	ProducedBytes uint64 `json:"producedBytes"`
	FetchedBytes  uint64 `json:"fetchedBytes"`
	Records       uint64 `json:"records"`
	// LatencyCounts[i] is the number of Produce requests that took at most LatencyBounds[i] seconds. An extra last
	// element counts all requests.
	LatencyBounds []float64 `json:"latencyBounds"`
	LatencyCounts []uint64  `json:"latencyCounts"`
}

// SetProduceLatency sets the latency fields.
func (t *Traffic) SetProduceLatency(c histogram.Counts) {
	buckets := c.Buckets()
	t.LatencyBounds, t.LatencyCounts = slices.Sorted(maps.Keys(buckets)), nil
	for _, bound := range t.LatencyBounds {
		t.LatencyCounts = append(t.LatencyCounts, buckets[bound])
	}
	t.LatencyCounts = append(t.LatencyCounts, c.Total())
}

// sample is one point of a page's charts. The browser keeps the history and computes the rates, so the console stores
// nothing and costs nothing while no page is open.
type sample struct {
	Time int64 `json:"time"` // In Unix milliseconds.
	// Scope identifies the set of nodes or partitions that Values sums over. The browser computes no rate between
	// samples with different scopes.
	Scope         string           `json:"scope"`
	Values        map[string]int64 `json:"values"`
	LatencyBounds []float64        `json:"latencyBounds,omitempty"`
	LatencyCounts []uint64         `json:"latencyCounts,omitempty"`
}

func (r *request) sendSample(s sample) error {
	s.Time = time.Now().UnixMilli()
	gateway.WriteJSON(r.w, http.StatusOK, "application/json", s)
	return nil
}

func (r *request) requireTraffic() error {
	if r.opts.Traffic == nil {
		return gateway.Errorf(404, "only the console of a Barnabas node has traffic counters")
	}
	return r.requireOnCluster(acl.Describe)
}

// sampleNodeTraffic sends the counters of the node named in the query string, or of this node by default.
func (r *request) sampleNodeTraffic() error {
	node, err := r.number("node", int64(r.opts.Node), math.MaxInt32)
	if err = cmp.Or(r.requireTraffic(), err); err != nil {
		return err
	}
	if model.NodeID(node) != r.opts.Node {
		return r.caller.Forward(r.w, r.http.WithContext(r.ctx), nil, model.NodeID(node))
	}
	gateway.WriteJSON(r.w, http.StatusOK, "application/json", r.opts.Traffic())
	return nil
}

func (r *request) sampleClusterTraffic() error {
	if err := r.requireTraffic(); err != nil {
		return err
	}
	client := r.caller.HTTPClient()
	byNode := askEachNode(r, "The traffic", func(ctx context.Context, id model.NodeID) (Traffic, error) {
		return fetchTraffic(ctx, client, id)
	})
	var empty Traffic
	empty.SetProduceLatency(histogram.Counts{})
	s := sample{
		Scope: fmt.Sprint(slices.Sorted(maps.Keys(byNode))), Values: map[string]int64{},
		LatencyBounds: empty.LatencyBounds, LatencyCounts: empty.LatencyCounts,
	}
	for _, t := range byNode {
		s.Values["produced"] += int64(t.ProducedBytes)
		s.Values["fetched"] += int64(t.FetchedBytes)
		s.Values["records"] += int64(t.Records)
		if slices.Equal(t.LatencyBounds, s.LatencyBounds) && len(t.LatencyCounts) == len(s.LatencyCounts) {
			for i, n := range t.LatencyCounts {
				s.LatencyCounts[i] += n
			}
		}
	}
	return r.sendSample(s)
}

// fetchTraffic calls sampleNodeTraffic through the gateway, which forwards it to the node.
func fetchTraffic(ctx context.Context, client *http.Client, id model.NodeID) (t Traffic, err error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint("http://localhost/console/traffic/node?node=", id), nil)
	if err != nil {
		return t, err
	}
	response, err := client.Do(q)
	if err != nil {
		return t, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return t, errors.New(response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&t)
	return t, err
}

// sampleEndOffsets sends the sum of all log end offsets. Its rate of change is the only measure of traffic that the
// Kafka protocol offers.
func (r *request) sampleEndOffsets() error {
	topics, err := r.allTopics()
	if err != nil {
		return err
	}
	ends, sum := r.offsets(admin.LatestTimestamp, partitionsOf(topics...)), int64(0)
	for _, end := range ends {
		sum += int64(end)
	}
	return r.sendSample(sample{Scope: fmt.Sprint(len(ends)), Values: map[string]int64{"records": sum}})
}

func (r *request) sampleGroupLag() error {
	offsets, err := r.groupOffsets(r.form.Get("id"), groups.IsShare(r.form.Get("type")))
	if err != nil {
		return err
	}
	values := map[string]int64{}
	if lag := totalLag(offsets); lag >= 0 {
		values["lag"] = lag
	}
	return r.sendSample(sample{Values: values})
}
