package writer

import (
	"errors"
	"maps"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

func TestLimitsRejectOnlyWhatABrokerWould(t *testing.T) {
	t.Parallel()
	// The batch has a header of 61 bytes, and 9 bytes around the value.
	r := &cluster.Record{Value: make([]byte, 1000)}
	for _, c := range []struct {
		setting, value string
		codec          record.Codec
		want           error
	}{
		{"max.message.bytes", "1070", record.None, nil},
		{"max.message.bytes", "1069", record.None, wire.MessageTooLarge},
		{"max.message.bytes", "200", record.Zstd, nil},
		{"cleanup.policy", "delete", record.None, nil},
		{"cleanup.policy", "compact,delete", record.None, errNoKey},
	} {
		l := limitsOf("t", map[string]string{c.setting: c.value})
		if err := l.check(r, c.codec); !errors.Is(err, c.want) {
			t.Errorf("%s=%s with %v: got %v, want %v", c.setting, c.value, c.codec, err, c.want)
		}
	}
}

// Kafka reports the retention from log.retention.hours=2160 as a default.
func TestTargetGetsAnInheritedRetention(t *testing.T) {
	got := Overrides([]dynconfig.Setting{
		{Key: "retention.ms", Value: new("7776000000"), Source: dynconfig.SourceDefault},
		{Key: "cleanup.policy", Value: new("delete"), Source: dynconfig.SourceDefault},
	})
	if !maps.Equal(got, map[string]string{"retention.ms": "7776000000"}) {
		t.Errorf("got %v", got)
	}
}
