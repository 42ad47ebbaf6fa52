package metrics

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

var rewrite = flag.Bool("rewrite", false, "write docs/operating/metrics.md anew")

// Partitions are counted as under-replicated, at or under min ISR, or leaderless from their metadata.
func TestPartitionCounts(t *testing.T) {
	f := func(isr, replicas, minISR int, want partitionCounts) {
		t.Helper()
		p := &metadata.Partition{Leader: 1}
		for range replicas {
			p.Replicas = append(p.Replicas, 1)
		}
		p.ISR = p.Replicas[:isr]
		var h partitionCounts
		if h.add(p, 1, minISR); h != want {
			t.Errorf("%d of %d, at least %d: %+v", isr, replicas, minISR, h)
		}
	}
	f(1, 1, 1, partitionCounts{leaders: 1})
	f(1, 1, 2, partitionCounts{leaders: 1}) // min.insync.replicas is capped at the replication factor.
	f(3, 3, 2, partitionCounts{leaders: 1})
	f(2, 3, 2, partitionCounts{leaders: 1, underReplicated: 1, atMinISR: 1})
	f(1, 3, 2, partitionCounts{leaders: 1, underReplicated: 1, underMinISR: 1})
	var h partitionCounts
	h.add(&metadata.Partition{Leader: -1}, 1, 1)
	h.add(&metadata.Partition{Leader: 2}, 1, 1)
	if h != (partitionCounts{leaderless: 1}) {
		t.Errorf("%+v", h)
	}
}

// TestReassignmentIsNotUnderReplication covers a partition that grows from one replica to three.
func TestReassignmentIsNotUnderReplication(t *testing.T) {
	var h partitionCounts
	h.add(&metadata.Partition{Leader: 1, Replicas: []model.NodeID{1, 2, 3}, Adding: []model.NodeID{2, 3}, ISR: []model.NodeID{1}}, 1, 2)
	if h != (partitionCounts{leaders: 1, reassigning: 1}) {
		t.Errorf("%+v", h)
	}
}

func TestAgeInSeconds(t *testing.T) {
	c := scrape{now: func() time.Time { return time.UnixMilli(10_500) }}
	f := func(since int64, want float64) {
		t.Helper()
		if got := c.age(since); got != want {
			t.Errorf("since %d: %v, want %v", since, got, want)
		}
	}
	f(0, 0)
	f(500, 10)
	f(11_000, 0) // A client's clock is fast.
}

func TestLabelsStayDistinct(t *testing.T) {
	seen := map[string]string{}
	for _, name := range []string{"", "ü", "\xff", "\xfe", "\xff\xff", "\uFFFD", "\uFFFDFF", "\xef\xbf", "\xef", `\xff`} {
		label := escapeLabel(name)
		if other, taken := seen[label]; taken || !utf8.ValidString(label) {
			t.Errorf("%q has the label %q, which is invalid or also belongs to %q", name, label, other)
		}
		seen[label] = name
	}
	if got := escapeLabel("größe"); got != "größe" {
		t.Errorf("a valid name became %q", got)
	}
}

func TestSinkEscapesEveryLabel(t *testing.T) {
	out := make(chan prometheus.Metric, 2)
	s := sink{out, descriptors()}
	s.gauge("metadata_controller", 1, "cluster\xff")
	s.summary("client_values", 1, 1, "\xff", "\xfe", "\xfd")
	if len(out) != 2 {
		t.Errorf("%d metrics were sent", len(out))
	}
}

// Every metric has a unique name that follows Prometheus' conventions, and a help text.
func TestMetricNamesAndHelp(t *testing.T) {
	unit := regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)
	seen := map[string]bool{}
	for _, m := range allMetrics() {
		if seen[m.name] || !unit.MatchString(m.name) {
			t.Errorf("%s: duplicate or invalid name", m.name)
		}
		seen[m.name] = true
		if !strings.HasSuffix(m.help, ".") || len(m.help) < 15 {
			t.Errorf("%s: the help is not a sentence: %q", m.name, m.help)
		}
		// The help says what the metric is, and then what to do about it.
		if what := strings.TrimSuffix(m.help, " Shown with metrics.partitions=true."); !strings.Contains(what, ". ") && !strings.Contains(what, ": ") {
			t.Errorf("%s: its help does not say what to do: %q", m.name, m.help)
		}
		if total := strings.HasSuffix(m.name, "_total"); total != (m.kind == counter) {
			t.Errorf("%s is a %s", m.name, m.kind)
		}
		if m.kind == secondsHistogram && !strings.HasSuffix(m.name, "_seconds") {
			t.Errorf("%s is in seconds", m.name)
		}
	}
}

// metricsIntroduction has ´ for the backticks that a raw string cannot contain.
const metricsIntroduction = `# Metrics

*This page is generated from the tables in ´internal/node/metrics´. Change them and run ´make golden´.*

Each node serves these routes on ´http.listen´ (default 127.0.0.1:9644):

| Route | Returns |
|---|---|
| ´/metrics´ | the metrics below in Prometheus' text format, and the standard ´go_*´ and ´process_*´ metrics |
| ´/live´ | 200 unless the broker is stalled |
| ´/ready´ | 200 while the node serves clients and has no offline replicas |
| ´/ready/in-sync´ | 200 while ´/ready´ does, once the node [has caught up after its start](observability.md#health-checks) |
| ´/cluster´ | the output of ´barnabas cluster status --json´ |
| ´/cluster/gossip´ | the members of the [gossip group](discovery.md), in JSON |

[dashboard.json](../../deploy/dashboard.json) is a Grafana dashboard, and [alerts.yml](../../deploy/alerts.yml) has alerting rules for Prometheus.

The number of series is bounded. No label holds a client id, user or IP address, and consumer lag is exported for the 1000 pairs of group and topic with the most lag.
Per-partition metrics need ´metrics.partitions=true´. Durations are histograms in seconds, with buckets from 50 µs to 30 s.

| Kafka's metric | In Barnabas |
|---|---|
| TotalTimeMs | ´api_request_seconds´ |
| LocalTimeMs | ´api_request_work_seconds´ |
| RemoteTimeMs | ´api_request_wait_seconds´ |
| ResponseSendTimeMs | ´listener_send_seconds´ |
| RequestQueueTimeMs | none, because there is no request queue |
| PurgatorySize | ´api_parked_answers´ |

## All metrics

| Metric | Type | Labels | Meaning, and what to do |
|---|---|---|---|
`

const metricsPage = "../../../docs/operating/metrics.md"

// docs/operating/metrics.md is generated from the metric tables.
func TestMetricsPageIsUpToDate(t *testing.T) {
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(metricsIntroduction, "´", "`"))
	for _, m := range allMetrics() {
		fmt.Fprintf(&b, "| %s%s | %s | %s | %s |\n", metricPrefix, m.name, m.kind, strings.Join(m.labels, ", "), m.help)
	}
	if *rewrite {
		if err := os.WriteFile(metricsPage, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(metricsPage)
	if err != nil || string(got) != b.String() {
		t.Errorf("docs/operating/metrics.md is out of date: run go test ./internal/node/metrics -rewrite (%v)", err)
	}
}
