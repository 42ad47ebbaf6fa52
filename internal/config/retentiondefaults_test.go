package config

import "testing"

func TestKeepMoreIsCautiousInEitherOrder(t *testing.T) {
	for _, c := range [][4]string{
		{"log.retention.ms", "5", "70", "70"},
		{"log.retention.bytes", "-1", "70", "-1"},
		{"log.local.retention.ms", "-2", "70", "-2"},
		{"log.cleanup.policy", "compact,delete", "compact", "compact"},
		{"log.cleanup.policy", "delete", "compact", ""},
		{"log.cleaner.min.cleanable.ratio", "0.1", "0.5", "0.5"},
		{"log.message.timestamp.type", "CreateTime", "LogAppendTime", "LogAppendTime"},
	} {
		for _, pair := range [][2]string{{c[1], c[2]}, {c[2], c[1]}} {
			d := RetentionDefaults{c[0]: pair[0]}
			if err := d.KeepMore(map[string]string{c[0]: pair[1], "num.io.threads": "3"}); err != nil || d[c[0]] != c[3] || len(d) != 1 {
				t.Errorf("%v gives %v, %v", pair, d, err)
			}
		}
	}
	d := BuiltInRetentionDefaults()
	if err := d.KeepMore(BuiltInRetentionDefaults()); err != nil || d["log.retention.ms"] != "604800000" {
		t.Errorf("the built-in defaults are %v, %v", d, err)
	}
}
