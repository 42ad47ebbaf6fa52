package main

import "testing"

func TestLoadRepeatsUntilItsCostStopsFalling(t *testing.T) {
	f := func(want string, costs ...float64) {
		t.Helper()
		next := 0
		got, err := processes{}.untilSteady(4, func() (float64, error) { next++; return costs[next-1], nil })
		if got != want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	f("10 11", 10, 11, 1)
	f("100 50 47", 100, 50, 47, 1)
	f("80 40 20 10, not steady", 80, 40, 20, 10, 10)
}
