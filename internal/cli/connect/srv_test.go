package connect

import (
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/fakedns"
)

func TestBrokersFromSRVRecord(t *testing.T) {
	const record = "srv:_kafka._tcp.example.test."
	hosts := fakedns.ServeSRV(t)
	hosts.Store(&[]string{"a.example.test.", "b.example.test."})
	got, err := brokerAddresses([]string{record, "srv:9093"})
	if want := []string{"a.example.test.:9092", "b.example.test.:9092", "srv:9093"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	hosts.Store(&[]string{})
	if _, err := brokerAddresses([]string{record}); err == nil || !strings.Contains(err.Error(), record) {
		t.Errorf("a missing record: %v", err)
	}
}
