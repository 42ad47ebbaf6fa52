package dynconfig

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// MinISRKey is the setting for the minimum ISR size that acks=all writes require.
const MinISRKey = "min.insync.replicas"

// Setting is one configuration entry as a broker describes it.
type Setting struct {
	Key       string    `json:"key"`
	Value     *string   `json:"value"`
	Source    string    `json:"source"`
	Type      string    `json:"type,omitempty"`
	ReadOnly  bool      `json:"readOnly,omitempty"`
	Sensitive bool      `json:"sensitive,omitempty"`
	Synonyms  []Synonym `json:"synonyms,omitempty"`
	Doc       string    `json:"documentation,omitempty"`
}

// Synonym is one source of a setting's value. The first takes precedence.
type Synonym struct {
	Key    string  `json:"key"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

// SourceDefault is the source of a setting that has its built-in default.
const SourceDefault = "default"

// SourceStatic is the source of a value from a node's file, environment or flags.
const SourceStatic = "static"

// sourceName returns the command line's name for the source of a value.
func sourceName(code admin.Source) string {
	names := []string{"unknown", "topic", "broker", "broker-default", SourceStatic, SourceDefault, "broker-logger", "client-metrics", "group"}
	for _, k := range []Kind{Role, TopicRule} {
		if code == admin.Source(k.code) {
			return k.Word
		}
	}
	if code < 0 || int(code) >= len(names) {
		return "unknown"
	}
	return names[code]
}

// DescribeOptions select what [Describe] returns.
type DescribeOptions struct {
	Keys           []string // nil means all keys
	Synonyms, Docs bool
}

// Describe returns the settings of one resource, sorted by key.
func Describe(ctx context.Context, a *admin.Client, r Resource, o DescribeOptions) ([]Setting, error) {
	target, err := r.forAdmin()
	if err != nil {
		return nil, err
	}
	details, err := a.DescribeConfigsInDetail(ctx, []admin.Resource{target}, admin.DescribeOptions{Names: o.Keys, Synonyms: o.Synonyms, Documentation: o.Docs})
	if r.IsPerBroker() && r.Name != "" && cluster.Retriable(err) { // The error must keep the node.
		return nil, adminerr.First(err)
	}
	if err != nil {
		return nil, adminerr.Wrap("describe "+r.String(), err)
	}
	return settingsOf(details[target]), nil
}

// DescribeTopics is like [Describe] for several topics, with one request. It also returns the error of each topic that it leaves out.
func DescribeTopics(ctx context.Context, a *admin.Client, topics []string, o DescribeOptions) (map[string][]Setting, map[string]error) {
	resources := Topic.Named(topics)
	found, err := a.DescribeConfigsInDetail(ctx, resources, admin.DescribeOptions{Names: o.Keys, Synonyms: o.Synonyms, Documentation: o.Docs})
	rejected, _ := adminerr.Split(err)
	settings, errs := map[string][]Setting{}, map[string]error{}
	for _, r := range resources {
		if details, isDescribed := found[r]; isDescribed || err == nil {
			settings[r.Name] = settingsOf(details)
		} else {
			errs[r.Name] = adminerr.Wrap("describe "+OfTopic(r.Name).String(), cmp.Or(rejected[r.String()], err))
		}
	}
	return settings, errs
}

func settingsOf(details []admin.SettingDetail) []Setting {
	settings := make([]Setting, len(details))
	for i, d := range details {
		s := Setting{Key: d.Name, Value: d.Value, Source: sourceName(d.Source), Type: d.Type, ReadOnly: d.ReadOnly, Sensitive: d.Sensitive, Doc: d.Documentation}
		for _, y := range d.Synonyms {
			s.Synonyms = append(s.Synonyms, Synonym{y.Name, y.Value, sourceName(y.Source)})
		}
		settings[i] = s
	}
	return settings
}

// brokerTimeout limits the wait for a broker while there are others to ask, because a host that is down gives no error.
const brokerTimeout = 3 * time.Second

// nextBrokerDelay is how long a broker is asked alone. It is short, because the caller may already have waited for a missing controller.
const nextBrokerDelay = 150 * time.Millisecond

// DescribeAnyBroker returns the settings of the first broker that responds, for settings that all brokers should share. A
// broker that has stopped is still listed until it is fenced.
func DescribeAnyBroker(ctx context.Context, a *admin.Client, o DescribeOptions) ([]Setting, error) {
	nodes, err := a.Cluster().Nodes(ctx)
	if err != nil || len(nodes) == 0 {
		return nil, err
	}
	type answer struct {
		settings []Setting
		denial   error
	}
	first, failures := parallel.First(ctx, len(nodes), nextBrokerDelay, func(ctx context.Context, i int) (answer, error) {
		client := a
		if i < len(nodes)-1 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, brokerTimeout)
			defer cancel()
			client = a.Once()
		}
		settings, err := Describe(ctx, client, OfBroker(nodes[i].ID), o)
		if errors.Is(err, wire.ClusterAuthorizationFailed) {
			return answer{denial: err}, nil
		}
		return answer{settings: settings}, err
	})
	if failures != nil {
		return nil, failures[len(failures)-1]
	}
	return first.settings, first.denial
}

// BrokerValuesWithSecrets is like [BrokerValues], but also returns "" for each secret that is set.
func BrokerValuesWithSecrets(ctx context.Context, a *admin.Client, id model.NodeID) map[string]string {
	out := map[string]string{}
	list, _ := Describe(ctx, a, OfBroker(id), DescribeOptions{}) // The caller sees that settings are missing.
	for _, c := range list {
		if c.Value != nil {
			out[c.Key] = *c.Value
		} else if c.Source != SourceDefault {
			out[c.Key] = ""
		}
	}
	return out
}

// DiskPercentKey is the setting for the disk usage above which the oldest segments are deleted. Kafka lacks it.
const DiskPercentKey = "log.retention.disk.percent"

// BrokerValues returns a broker's settings, either all or the named keys. A Kafka broker lacks the Barnabas-specific
// keys, which are then simply missing from the result.
func BrokerValues(ctx context.Context, a *admin.Client, id model.NodeID, keys ...string) map[string]string {
	list, _ := Describe(ctx, a, OfBroker(id), DescribeOptions{Keys: keys}) // The caller sees that settings are missing.
	return Values(list)
}

// AnyBrokerValue returns a setting as [DescribeAnyBroker] finds it, or "" if no broker describes it.
func AnyBrokerValue(ctx context.Context, a *admin.Client, key string) string {
	list, _ := DescribeAnyBroker(ctx, a, DescribeOptions{Keys: []string{key}})
	return Values(list)[key]
}

// Values returns the settings that have a value, by key.
func Values(list []Setting) map[string]string {
	out := map[string]string{}
	for _, c := range list {
		if c.Value != nil {
			out[c.Key] = *c.Value
		}
	}
	return out
}
