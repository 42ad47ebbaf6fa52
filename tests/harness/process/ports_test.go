//go:build integration

package process

import (
	"runtime"
	"testing"
)

func TestPortStaysClaimedWithoutAListener(t *testing.T) {
	port, err := FreePort()
	if err != nil {
		t.Fatal(err)
	}
	if runtime.GC(); claim(port) == nil {
		t.Errorf("port %d was given out twice", port)
	}
}
