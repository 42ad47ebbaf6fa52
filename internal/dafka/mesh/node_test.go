package mesh

import "testing"

// An owner's second node binds to the next port if the first has a fixed port.
func TestSecondNodeBindsNextPort(t *testing.T) {
	for bind, want := range map[string]string{
		"tcp://*:*": "tcp://*:*", "tcp://10.0.0.1:7000": "tcp://10.0.0.1:7001", "tcp://[::1]:7000": "tcp://[::1]:7001",
		"tcp://*:0": "tcp://*:0", "tcp://*:65535": "tcp://*:65535",
	} {
		if got := NextPort(bind); got != want {
			t.Errorf("%s: %s, want %s", bind, got, want)
		}
	}
}

// A node that listens on a loopback address advertises that address.
func TestLoopbackAddressIsAdvertised(t *testing.T) {
	f := func(endpoint, want string) {
		t.Helper()
		if got := loopback(endpoint); got != want {
			t.Errorf("%s: %q, want %q", endpoint, got, want)
		}
	}
	f("tcp://127.0.0.1:5557", "127.0.0.1")
	f("tcp://[::1]:5557", "::1")
	f("tcp://0.0.0.0:5557", "")
	f("tcp://*:5557", "")
	f("tcp://10.0.0.1:5557", "")
}
