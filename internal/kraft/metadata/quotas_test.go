package metadata

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/quota"
	"github.com/barnabas-log/barnabas/wire"
)

// randomQuotaRecord sets or removes a quota of one of a few entities.
func randomQuotaRecord(rng *rand.Rand) Record {
	part := func() quota.Part {
		return []quota.Part{{}, quota.Default(), quota.Named("a"), quota.Named("b")}[rng.IntN(4)]
	}
	e := quota.Entity{User: part(), Client: part()}
	if rng.IntN(3) == 0 {
		e = quota.Entity{IP: part()}
	}
	var value *float64
	if rng.IntN(3) > 0 {
		value = new(float64(rng.IntN(9)) + 0.5)
	}
	return Record{Message: QuotaRecord(e, fmt.Sprint("key", rng.IntN(2)), value)}
}

func TestQuotaRecordsSetAndRemoveQuotas(t *testing.T) {
	user, pair := quota.Entity{User: quota.Named("u")}, quota.Entity{User: quota.Default(), Client: quota.Named("c")}
	set := func(e quota.Entity, key string, v float64) Record { return Record{Message: QuotaRecord(e, key, &v)} }
	unset := func(e quota.Entity, key string) Record { return Record{Message: QuotaRecord(e, key, nil)} }
	f := func(name string, want map[string]float64, e quota.Entity, records ...Record) {
		t.Helper()
		if diff := cmp.Diff(want, apply(t, records...).Quota(e)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
	f("none", nil, user)
	f("one", map[string]float64{"x": 1}, user, set(user, "x", 1), set(pair, "x", 2))
	f("two", map[string]float64{"x": 3, "y": 2}, user, set(user, "x", 1), set(user, "y", 2), set(user, "x", 3))
	f("removed", map[string]float64{"y": 2}, pair, set(pair, "x", 1), set(pair, "y", 2), unset(pair, "x"), unset(pair, "z"))
	f("all removed", nil, user, set(user, "x", 1), unset(user, "x"))
	f("removal of an unset quota", nil, user, unset(user, "x"))
}

// Each quota kind has its own limits, and IP entities are not among those of users and clients.
func TestQuotaLimitsAreSeparateByKind(t *testing.T) {
	user := quota.Entity{User: quota.Named("u")}
	i := apply(
		t,
		Record{Message: QuotaRecord(user, quota.Produce.Key(), new(5.0))},
		Record{Message: QuotaRecord(quota.Entity{IP: quota.Named("::1")}, quota.Connection.Key(), new(7.0))},
	)
	for k := range quota.Kind(quota.Kinds) {
		l := i.Limits(k)
		if want := k != quota.Produce && k != quota.Connection; l.None() != want {
			t.Errorf("%s: %v", k.Key(), l.None())
		}
	}
}

// A meter may still be using the limits of an earlier image.
func TestQuotaChangeLeavesEarlierLimitsAlone(t *testing.T) {
	user, ip := quota.Entity{User: quota.Named("u")}, quota.Entity{IP: quota.Default()}
	k := NewTracker(apply(t, Record{Message: QuotaRecord(user, quota.Fetch.Key(), new(1.0))}))
	d, err := k.Apply(10, []Record{{Message: QuotaRecord(user, quota.Fetch.Key(), nil)}})
	if err != nil {
		t.Fatal(err)
	}
	if before, after := d.From.Limits(quota.Fetch), k.Image().Limits(quota.Fetch); before.None() || !after.None() || d.IPQuotas {
		t.Errorf("no limits before: %v, after: %v; IP quotas changed: %v", before.None(), after.None(), d.IPQuotas)
	}
	if d, err = k.Apply(11, []Record{{Message: QuotaRecord(ip, quota.Connection.Key(), new(1.0))}}); err != nil || !d.IPQuotas {
		t.Errorf("%+v, %v", d, err)
	}
}

func TestAddressLimitsAreCompleteWithoutNamesToResolve(t *testing.T) {
	record := func(name string, value *float64) Record {
		return Record{Message: QuotaRecord(quota.Entity{IP: quota.Named(name)}, quota.Connection.Key(), value)}
	}
	for name, want := range map[string]bool{"10.0.0.1": true, "::1": true, "localhost": false, "127.1": false, "::ffff:10.0.0.1": false, "0::1": false} {
		set := []Record{record(name, nil), record(name, new(1.0)), record(name, new(2.0))}
		if l, ok := apply(t, set...).AddressLimits(); ok != want || l.None() == want {
			t.Errorf("%s: complete: %v, empty: %v", name, ok, l.None())
		}
		if l, ok := apply(t, append(set, record(name, nil))...).AddressLimits(); !ok || !l.None() {
			t.Errorf("after the removal of %s: complete: %v, empty: %v", name, ok, l.None())
		}
	}
}

// A quota record with an unknown entity type is retained for readers that know the type.
func TestUnknownQuotaEntityIsRetained(t *testing.T) {
	m := wire.NewClientQuotaRecord()
	m.Key, m.Value = "x", 1
	x := wire.Extend(&m.Entity)
	x.EntityType = "planet"
	i := apply(t, Record{Message: m})
	if i.retained.inOrder.Len() != 1 {
		t.Errorf("%d records retained", i.retained.inOrder.Len())
	}
	i.Quotas(func(q *Quota) bool {
		t.Errorf("%+v", q)
		return true
	})
}

// The delta reports a quota change, and the previous image is not modified.
func TestDeltaReportsQuotaChange(t *testing.T) {
	e := quota.Entity{Client: quota.Named("c")}
	k := NewTracker(apply(t, Record{Message: QuotaRecord(e, "x", new(1.0))}))
	d, err := k.Apply(10, []Record{{Message: QuotaRecord(e, "x", new(2.0))}})
	if err != nil {
		t.Fatal(err)
	}
	if !d.Quotas || d.From.Quota(e)["x"] != 1 || k.Image().Quota(e)["x"] != 2 {
		t.Errorf("%v: %v, then %v", d.Quotas, d.From.Quota(e), k.Image().Quota(e))
	}
	if d, err = k.Apply(11, []Record{topic("a", 1)}); err != nil || d.Quotas {
		t.Errorf("%v, %v", d, err)
	}
}
