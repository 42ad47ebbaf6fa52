package quota

import "testing"

func TestClonedLimitsChangeIndependently(t *testing.T) {
	a, b, all := Entity{User: Named("a")}, Entity{User: Named("b")}, Entity{Client: Default()}
	before := NewLimits(map[Entity]float64{a: 1, b: 2, all: 9})
	after := before.Clone()
	after.Set(b, 3)
	after.Delete(a)
	after.Delete(a) // This must not hide the other quota of the same level.
	f := func(l Limits, user string, want float64) {
		t.Helper()
		if got, _, _ := l.find(user, "c"); got != want {
			t.Errorf("the quota of %s is %v, want %v", user, got, want)
		}
	}
	f(before, "a", 1)
	f(before, "b", 2)
	f(after, "a", 9)
	f(after, "b", 3)
}
