package discovery_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/membership/discovery"
)

// fakeDNS is a Resolver with fixed records.
type fakeDNS struct {
	hosts   map[string][]string
	records map[string][]*net.SRV
	lookups atomic.Int32
}

func (z *fakeDNS) LookupNetIP(ctx context.Context, _, host string) ([]netip.Addr, error) {
	z.lookups.Add(1)
	if strings.HasPrefix(host, "silent") {
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	var all []netip.Addr
	for _, a := range z.hosts[host] {
		all = append(all, netip.MustParseAddr(a))
	}
	if all == nil {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return all, nil
}

func (z *fakeDNS) LookupSRV(_ context.Context, service, proto, name string) (string, []*net.SRV, error) {
	if service != "" || proto != "" {
		return "", nil, fmt.Errorf("asked for %q %q", service, proto)
	}
	if z.records[name] == nil {
		return "", nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return name, z.records[name], nil
}

// A seed resolves to all of its addresses, and an unknown name does not hide the others.
func TestSeedsResolveToAllAddresses(t *testing.T) {
	z := &fakeDNS{
		hosts: map[string][]string{"kafka-headless": {"10.0.0.1", "::ffff:10.0.0.2", "fd00::3"}, "a.example.com": {"10.0.0.7"}, "a.example.com.": {"10.0.0.7"}, "b.example.com.": {"10.0.0.8"}},
		records: map[string][]*net.SRV{"_barnabas._tcp.example.com": {
			{Target: "a.example.com.", Port: 9093}, {Target: "b.example.com.", Port: 9094}, {Target: "c.example.com.", Port: 9095},
		}},
	}
	f := func(want, unknown string, seeds ...string) {
		t.Helper()
		got, err := discovery.New(discovery.Options{Seeds: seeds, Resolver: z}).Lookup(t.Context())
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, want %s", seeds, got, want)
		}
		if unknown == "" && err != nil || unknown != "" && (err == nil || !strings.Contains(err.Error(), unknown)) {
			t.Errorf("%q: error %v, want %q", seeds, err, unknown)
		}
	}
	f("10.0.0.5:9092 [::1]:9092", "", "10.0.0.5:9092", "[::1]:9092", "10.0.0.5:9092")
	f("10.0.0.1:9092 10.0.0.2:9092 [fd00::3]:9092", "", "kafka-headless:9092")
	f("10.0.0.7:9093 10.0.0.8:9094", "c.example.com is not in DNS yet", "srv:_barnabas._tcp.example.com")
	f("10.0.0.7:1", "nowhere is not in DNS yet", "nowhere:1", "a.example.com:1")
	f("", "_x._tcp.example.com is not in DNS yet", "srv:_x._tcp.example.com")
}

// Names are resolved again, but at most once a second.
func TestLookupsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := &fakeDNS{hosts: map[string][]string{}}
		f := discovery.New(discovery.Options{Seeds: []string{"kafka:9092"}, Resolver: z})
		ctx, cancel := context.WithCancel(t.Context())
		go f.Run(ctx)
		known := func(want ...string) {
			t.Helper()
			f.Cached()
			synctest.Wait()
			if got := f.Cached(); !slices.Equal(got, want) {
				t.Errorf("known: %q, want %q", got, want)
			}
			synctest.Wait()
		}
		known()
		z.hosts["kafka"] = []string{"10.0.0.1"}
		known()
		time.Sleep(time.Second)
		known("10.0.0.1:9092")
		z.hosts["kafka"] = []string{"10.0.0.2"}
		time.Sleep(time.Second)
		known("10.0.0.2:9092")
		if z.lookups.Load() != 3 {
			t.Errorf("DNS was queried %d times, want 3", z.lookups.Load())
		}
		cancel()
	})
}

// A name whose DNS server never responds does not prevent the seeds and SRV targets listed after it from resolving.
func TestSilentNameStarvesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := &fakeDNS{
			hosts:   map[string][]string{"a": {"10.0.0.1"}, "b.example.com.": {"10.0.0.2"}},
			records: map[string][]*net.SRV{"nodes": {{Target: "silent.example.com.", Port: 1}, {Target: "b.example.com.", Port: 2}}},
		}
		f := discovery.New(discovery.Options{Seeds: []string{"silent:1", "a:1", "srv:nodes"}, Resolver: z})
		got, err := f.Lookup(t.Context())
		if !slices.Equal(got, []string{"10.0.0.1:1", "10.0.0.2:2"}) || err == nil || !strings.Contains(err.Error(), "cannot resolve silent") {
			t.Errorf("%q, %v", got, err)
		}
		if names := f.NamesOf("10.0.0.2:2"); !slices.Equal(names, []string{"b.example.com"}) {
			t.Errorf("10.0.0.2:2 has the names %q", names)
		}
	})
}
