package controller

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

// Earlier releases register share.version and streams.version without implementing them. While such a node is
// registered, the features cannot be enabled, and levels that are already stored have no effect.
func TestGroupTypesWaitForTheRollingUpgrade(t *testing.T) {
	c := newCluster(t, 1)
	register := func(own ...string) {
		t.Helper()
		q := registrationRequest(2)
		for _, name := range own {
			q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: name, MaxSupportedVersion: 1})
		}
		if resp := c.register(q, noSession); resp.ErrorCode != 0 {
			t.Fatalf("a node with %v cannot register: %v", own, wire.ErrorCode(resp.ErrorCode))
		}
	}
	expect := func(when string, enabled bool) {
		t.Helper()
		image := c.tracker.Image()
		for name, stored := range map[string]int16{metadata.ShareVersion: 2, metadata.StreamsVersion: 1} {
			if got := image.Feature(name); enabled && got != stored || !enabled && got != 0 || image.Features()[name] != stored {
				t.Errorf("%s: %s is %d, and stored as %d", when, name, got, image.Features()[name])
			}
			_, err := c.rules.UpdateFeatures(image, []FeatureUpdate{{name, stored, Upgrade}})
			if enabled != (err == nil) || err != nil && !strings.Contains(err.Error(), "Broker 2 does not support this feature") {
				t.Errorf("%s: enabling %s: %v", when, name, err)
			}
			if _, err := c.rules.UpdateFeatures(image, []FeatureUpdate{{name, 0, SafeDowngrade}}); err != nil {
				t.Errorf("%s: disabling %s: %v", when, name, err)
			}
		}
	}
	expect("in a new cluster", true)
	register()
	expect("with a Kafka broker", true)
	register(metadata.ControllerVersion)
	expect("with a node of an earlier release", false)
	register(metadata.ControllerVersion, metadata.GroupTypesVersion)
	expect("after its upgrade", true)
}
