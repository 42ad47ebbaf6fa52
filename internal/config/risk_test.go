package config

import (
	"fmt"
	"strings"
	"testing"
)

func brokerWithOptions(t *testing.T, options string) *Broker {
	t.Helper()
	b, _, err := Load(Sources{Options: strings.Fields(options), MemoryBytes: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRecoveryIgnoresOnlySettingsThatLockOut(t *testing.T) {
	own := map[string]string{"listener.name.plaintext.max.connections": "1", "listeners": "PLAINTEXT://127.0.0.1:1"}
	static := brokerWithOptions(t, "lockout.recovery.enable=true max.connections=100")
	b, err := static.WithDynamic(own, map[string]string{"max.connections": "5", "log.retention.ms": "-1"})
	if err != nil {
		t.Fatal(err)
	}
	if b.MaxConnections != 100 || fmt.Sprint(b.ListenerLimits, b.Listeners) != fmt.Sprint(static.ListenerLimits, static.Listeners) || b.Topic.Retention >= 0 {
		t.Errorf("%d connections, limits %v, listeners %v, retention %v", b.MaxConnections, b.ListenerLimits, b.Listeners, b.Topic.Retention)
	}
}

func TestRetentionNeedsOnePeer(t *testing.T) {
	f := func(want, own string, others ...string) {
		t.Helper()
		var peers []PeerSettings
		for _, options := range others {
			peers = append(peers, PeerSettings{Static: brokerWithOptions(t, options).StaticRetention()})
		}
		if got := fmt.Sprint(brokerWithOptions(t, own).RetentionBackedBy(peers)); got != "map["+want+"]" {
			t.Errorf("%q beside %q: %s, want %s", own, others, got, want)
		}
	}
	f("", "log.retention.ms=168")
	f("", "", "log.retention.ms=168")
	f("", "log.retention.hours=1", "log.retention.hours=-1", "log.retention.minutes=60")
	f("", "log.cleanup.policy=compact,delete", "log.cleanup.policy=delete,compact")
	f("retention.ms:3600000", "log.retention.ms=168", "", "log.retention.hours=1", "log.retention.ms=-1")
	f("retention.ms:-1", "", "log.retention.hours=-1")
	f("retention.bytes:-1 retention.topic.bytes:-1", "log.retention.bytes=0 log.retention.topic.bytes=50", "")
	f("delete.retention.ms:86400000", "log.cleaner.delete.retention.ms=24", "")
	f("min.compaction.lag.ms:5000", "", "log.cleaner.min.compaction.lag.ms=5000")
	f("cleanup.policy:", "", "log.cleanup.policy=compact")
	f("cleanup.policy:delete", "log.cleanup.policy=compact,delete", "")
}
