package broker

import (
	"testing"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

func TestLabelsStayDistinct(t *testing.T) {
	seen := map[string]string{}
	for _, name := range []string{"", "ü", "\xff", "\xfe", "\xff\xff", "\uFFFD", "\uFFFDFF", "\xef\xbf", "\xef", `\xff`} {
		label := inLabel(name)
		if other, taken := seen[label]; taken || !utf8.ValidString(label) {
			t.Errorf("%q has the label %q, which is invalid or also belongs to %q", name, label, other)
		}
		seen[label] = name
	}
	if got := inLabel("größe"); got != "größe" {
		t.Errorf("a valid name became %q", got)
	}
}

func TestSinkEscapesEveryLabel(t *testing.T) {
	out := make(chan prometheus.Metric, 2)
	s := sink{out, described()}
	s.level("metadata_controller", 1, "cluster\xff")
	s.mean("client_values", 1, 1, "\xff", "\xfe", "\xfd")
	if len(out) != 2 {
		t.Errorf("%d metrics were sent", len(out))
	}
}

// TestReassignmentIsNotUnderReplication covers a partition that grows from one replica to three.
func TestReassignmentIsNotUnderReplication(t *testing.T) {
	var h condition
	h.look(&metadata.Partition{Leader: 1, Replicas: []model.NodeID{1, 2, 3}, Adding: []model.NodeID{2, 3}, ISR: []model.NodeID{1}}, 1, 2)
	if h != (condition{leaders: 1}) {
		t.Errorf("%+v", h)
	}
}
