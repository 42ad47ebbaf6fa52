package clientmetrics

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
)

// The keys of a CLIENT_METRICS resource.
const (
	metricsKey  = "metrics"
	intervalKey = "interval.ms"
	matchKey    = "match"
)

// DefaultInterval is the push interval if no subscription sets one.
const DefaultInterval = 5 * time.Minute

// allMetrics asks for everything.
const allMetrics = "*"

// Subscription is a set of metrics requested from matching clients (KIP-714).
type Subscription struct {
	Name     string
	Metrics  []string // Metric name prefixes, or "*".
	Interval time.Duration
	match    []selector
}

// selector is one match condition of a subscription. A client must satisfy all of them.
type selector struct {
	valueOf func(*Identity) string
	pattern *regexp.Regexp
}

// Identity holds the client attributes that selectors match against.
type Identity struct {
	Instance, ClientID, Software, Version, Address, Port string
}

// attribute returns the getter for the Identity field that a selector names.
func attribute(name string) (func(*Identity) string, bool) {
	switch name {
	case "client_instance_id":
		return func(i *Identity) string { return i.Instance }, true
	case "client_id":
		return func(i *Identity) string { return i.ClientID }, true
	case "client_software_name":
		return func(i *Identity) string { return i.Software }, true
	case "client_software_version":
		return func(i *Identity) string { return i.Version }, true
	case "client_source_address":
		return func(i *Identity) string { return i.Address }, true
	case "client_source_port":
		return func(i *Identity) string { return i.Port }, true
	}
	return nil, false
}

// ParseSubscription parses the configuration of a CLIENT_METRICS resource. It fails on a pattern that Go's regexp
// does not support, or on an invalid value that escaped validation. Such a subscription matches no client.
func ParseSubscription(name string, configs map[string]string) (*Subscription, error) {
	s := &Subscription{Name: name, Metrics: splitList(configs[metricsKey]), Interval: DefaultInterval}
	if text, ok := configs[intervalKey]; ok {
		ms, err := config.ParseInt(text)
		if err != nil {
			return nil, fmt.Errorf("telemetry: subscription %s: %s %q", name, intervalKey, text)
		}
		s.Interval = time.Duration(ms) * time.Millisecond
	}
	for _, e := range splitList(configs[matchKey]) {
		x, err := parseSelector(e)
		if err != nil {
			return nil, fmt.Errorf("telemetry: subscription %s: %w", name, err)
		}
		s.match = append(s.match, x)
	}
	return s, nil
}

func parseSelector(text string) (selector, error) {
	name, pattern, ok := config.ParseMatch(text)
	of, known := attribute(name)
	if !ok || !known {
		return selector{}, fmt.Errorf("selector %q: it must be NAME=PATTERN, with a KIP-714 selector name and a Go regular expression", text)
	}
	return selector{of, pattern}, nil
}

func splitList(text string) []string {
	var list []string
	for _, e := range strings.Split(text, ",") {
		if e = strings.TrimSpace(e); e != "" {
			list = append(list, e)
		}
	}
	return list
}

// matches reports whether a subscription applies to a client.
func (s *Subscription) matches(i *Identity) bool {
	for _, x := range s.match {
		if v := x.valueOf(i); v == "" || !x.pattern.MatchString(v) {
			return false
		}
	}
	return true
}

// mergedSubscription holds the metrics that a client is asked for, and the push interval.
type mergedSubscription struct {
	metrics  []string // Sorted and without duplicates. Just "*" if any subscription asks for "*".
	interval time.Duration
}

// forClient merges all subscriptions that apply to a client.
func forClient(all map[string]*Subscription, i *Identity) mergedSubscription {
	w := mergedSubscription{interval: DefaultInterval}
	for _, s := range all {
		if s.matches(i) {
			w.metrics = append(w.metrics, s.Metrics...)
			w.interval = min(w.interval, s.Interval)
		}
	}
	if slices.Contains(w.metrics, allMetrics) {
		w.metrics = []string{allMetrics}
	}
	slices.Sort(w.metrics)
	w.metrics = slices.Compact(w.metrics)
	return w
}

// has reports whether a metric was asked for.
func (w *mergedSubscription) has(name string) bool {
	return slices.ContainsFunc(w.metrics, func(m string) bool { return m == allMetrics || strings.HasPrefix(name, m) })
}
