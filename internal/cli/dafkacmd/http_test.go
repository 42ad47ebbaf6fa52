package dafkacmd

import "testing"

func TestIsExternal(t *testing.T) {
	f := func(endpoint string, want bool) {
		t.Helper()
		if got := isExternal(endpoint); got != want {
			t.Errorf("%s: %v, want %v", endpoint, got, want)
		}
	}
	f("tcp://*:5557", true)
	f("tcp://0.0.0.0:*", true)
	f("tcp://10.0.0.1:5557", true)
	f("tcp://[::]:5557", true)
	f("tcp://127.0.0.1:*", false)
	f("tcp://[::1]:5557", false)
	f("tcp://localhost:5557", false)
}
