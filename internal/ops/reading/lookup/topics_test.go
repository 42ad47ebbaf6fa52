package lookup

import "testing"

func TestInheritedSetting(t *testing.T) {
	for _, c := range []struct {
		key    string
		broker map[string]string
		want   string
	}{
		{"retention.ms", map[string]string{"log.retention.hours": "2"}, "7200000"},
		{"retention.ms", map[string]string{"log.retention.hours": "2", "log.retention.minutes": "1"}, "60000"},
		{"retention.ms", map[string]string{"log.retention.minutes": "1", "log.retention.ms": "5"}, "5"},
		{"retention.ms", map[string]string{"log.retention.hours": "-1"}, "-1"},
		{"retention.ms", nil, ""},
		{"max.message.bytes", map[string]string{"message.max.bytes": "100"}, "100"},
		{"cleanup.policy", map[string]string{"log.cleanup.policy": "compact"}, "compact"},
		{"message.timestamp.type", map[string]string{"log.message.timestamp.type": "LogAppendTime"}, "LogAppendTime"},
		{"message.timestamp.before.max.ms", map[string]string{"log.message.timestamp.before.max.ms": "1"}, "1"},
		{"message.timestamp.after.max.ms", map[string]string{"log.message.timestamp.after.max.ms": "1"}, "1"},
	} {
		if got, isKnown := InheritedSetting(c.key, c.broker); got != c.want || isKnown != (c.want != "") {
			t.Errorf("%s from %v is %q, %t, want %q", c.key, c.broker, got, isKnown, c.want)
		}
	}
}
