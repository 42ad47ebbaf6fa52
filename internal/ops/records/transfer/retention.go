package transfer

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// topicSettings returns the settings that have a value, or none if the caller may not read them.
func topicSettings(ctx context.Context, a *admin.Client, topic string) map[string]admin.Setting {
	return settingsOf(ctx, a, admin.Resource{Kind: admin.TopicResource, Name: topic})
}

func settingsOf(ctx context.Context, a *admin.Client, resource admin.Resource) map[string]admin.Setting {
	found := map[string]admin.Setting{}
	all, _ := a.Once().DescribeConfigs(ctx, []admin.Resource{resource})
	for _, s := range all[resource] {
		if s.Value != nil {
			found[s.Name] = s
		}
	}
	return found
}

func settingValues(ctx context.Context, a *admin.Client, topic string) map[string]string {
	return valuesOf(topicSettings(ctx, a, topic))
}

func valuesOf(settings map[string]admin.Setting) map[string]string {
	values := map[string]string{}
	for name, s := range settings {
		values[name] = *s.Value
	}
	return values
}

// carriedSettings returns the settings without which a new topic would reject or delete records of the source. Kafka reports a
// retention from log.retention.hours as a default, so the value decides too.
func carriedSettings(source map[string]admin.Setting) map[string]string {
	carried := map[string]string{}
	for _, name := range []string{"cleanup.policy", "max.message.bytes", "retention.ms"} {
		key, _ := config.LookupTopicKey(name)
		if s, ok := source[name]; ok && (s.Source != admin.OfDefault || *s.Value != key.Default) {
			carried[name] = *s.Value
		}
	}
	return carried
}

// Retention is how long a topic keeps a record after the time that its producer has given it. It is 0 if that is unlimited
// or unknown.
type Retention time.Duration

// RetentionOf returns the retention that a topic's settings give.
func RetentionOf(settings map[string]string) Retention {
	if settings["message.timestamp.type"] == "LogAppendTime" {
		return 0
	}
	return keptFor(settings)
}

// keptFor is like RetentionOf, whoever gives the records their time.
func keptFor(settings map[string]string) Retention {
	millis, err := strconv.ParseInt(settings["retention.ms"], 10, 64)
	policy, hasPolicy := settings["cleanup.policy"]
	if err != nil || millis < 0 || millis > math.MaxInt64/int64(time.Millisecond) ||
		hasPolicy && !strings.Contains(policy, "delete") {
		return 0
	}
	return Retention(time.Duration(millis) * time.Millisecond)
}

// HasExpired reports whether a record with this timestamp is due for deletion at the time now.
func (r Retention) HasExpired(timestamp, now time.Time) bool {
	millis := timestamp.UnixMilli()
	return r > 0 && millis >= 0 && millis < now.UnixMilli()-time.Duration(r).Milliseconds()
}

// refusal is the error for a record that has expired.
func (r Retention) refusal(topic string, timestamp time.Time, remedies Remedies) error {
	return fmt.Errorf("its timestamp %s is older than the retention of %s (%s), so the broker would soon delete it: raise the topic's retention.ms, or %s",
		timestamp.UTC().Format(time.RFC3339), topic, phrase.Millis(time.Duration(r).Milliseconds()), remedies.NewTimestamps)
}
