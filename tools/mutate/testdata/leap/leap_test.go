package leap

import "testing"

func TestIsLeap(t *testing.T) {
	if !isLeap(2024) || isLeap(2026) || isLeap(1900) {
		t.Fail()
	}
}
