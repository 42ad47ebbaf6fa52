package parallel

import (
	"slices"
	"testing"
)

func TestForVisitsEachIndexOnce(t *testing.T) {
	for workers := range 5 {
		for n := range 7 {
			visits := make([]int, n)
			if For(workers, n, func(i int) { visits[i]++ }); !slices.Equal(visits, slices.Repeat([]int{1}, n)) {
				t.Errorf("%d workers: %v", workers, visits)
			}
		}
	}
}
