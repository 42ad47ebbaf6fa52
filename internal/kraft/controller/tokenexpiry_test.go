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
	if err != nil || token.MaxTimestamp != math.MaxInt64 {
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

// A token without limits expires at the largest timestamp, which can still be logged as JSON.
func TestUnlimitedToken(t *testing.T) {
	c, now, l := clusterAtLevel(t, Level), time.Unix(1e9, 0), TokenLifetime{math.MaxInt64, math.MaxInt64}
	records, token, err := CreateToken(c.tracker.Image(), "User:owner", "User:owner", nil, unlimitedLifetime, l, now, c.rules.Random)
	if err == nil {
		_, err = c.tracker.Apply(c.tracker.Image().End(), records)
	}
	if err != nil || token.ExpirationTimestamp != math.MaxInt64 {
		t.Fatalf("%+v, %v", token, err)
	}
	for period, want := range map[time.Duration]int64{unlimitedLifetime: math.MaxInt64, time.Hour: now.Add(time.Hour).UnixMilli()} {
		if _, got, err := ChangeToken(c.tracker.Image(), token.TokenID, "User:owner", false, period, l, now); err != nil || got != want {
			t.Errorf("after %v the token expires at %d, want %d: %v", period, got, want, err)
		}
	}
	if _, err := TokenTime(token.ExpirationTimestamp).MarshalJSON(); err != nil {
		t.Error(err)
	}
}
