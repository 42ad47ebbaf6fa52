package controller

import (
	"math"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// The longest lifetime does not overflow, and an expired token gets the errors of Kafka 4.4.
func TestExpiredToken(t *testing.T) {
	c, now, l := clusterAtLevel(t, Level), time.Unix(1e9, 0), TokenLifetime{time.Hour, math.MaxInt64}
	records, token, err := CreateToken(c.tracker.Image(), "User:owner", "User:owner", nil, math.MaxInt64, l, now, c.rules.Random)
	if err == nil {
		_, err = c.tracker.Apply(c.tracker.Image().End(), records)
	}
	if err != nil || token.MaxTimestamp < now.AddDate(290, 0, 0).UnixMilli() {
		t.Fatalf("%+v, %v", token, err)
	}
	for _, x := range []struct {
		by     string
		renew  bool
		period time.Duration
		want   error
	}{
		{"User:owner", true, -1, wire.DelegationTokenExpired},
		{"User:other", true, -1, wire.DelegationTokenExpired},
		{"User:owner", false, time.Hour, wire.DelegationTokenExpired},
		{"User:other", false, -1, wire.DelegationTokenOwnerMismatch},
		{"User:owner", false, -1, nil},
	} {
		if _, _, err := ChangeToken(c.tracker.Image(), token.TokenID, x.by, x.renew, x.period, l, now.Add(2*time.Hour)); err != x.want {
			t.Errorf("%+v: %v", x, err)
		}
	}
}
