// Package discovery finds candidate addresses of other nodes from configured addresses, DNS and gossip. The results
// are only hints: it does not verify which node is at an address or know what is sent there.
package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// minLookupInterval is the minimum interval between lookups, however many connection attempts occur.
	minLookupInterval = time.Second
	// lookupTimeout is the timeout of one lookup.
	lookupTimeout = 5 * time.Second
	// maxAddresses limits the results. It exceeds the size of any one cluster.
	maxAddresses = 200
)

// SRV is the prefix for the name of a DNS SRV record, which lists nodes with their ports (RFC 2782).
const SRV = "srv:"

// Resolver performs DNS lookups. [net.Resolver] implements it.
type Resolver interface {
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Options configure a Finder.
type Options struct {
	// Seeds are HOST:PORT, where a host may have several addresses, or srv:NAME.
	Seeds    []string
	Resolver Resolver // Nil selects the system resolver.
	// Heard, if not nil, returns additional addresses. It must not block.
	Gossiped func() []string
}

// Finder finds node addresses. It is safe for concurrent use.
type Finder struct {
	opts   Options
	last   atomic.Pointer[lookupResult]
	hints  atomic.Pointer[[]string]
	wanted chan struct{}
}

// lookupResult is the result of a lookup.
type lookupResult struct {
	addresses []string
	err       error // Errors for the seeds that did not resolve.
	at        time.Time
}

// New returns a Finder that has looked up nothing yet.
func New(o Options) *Finder {
	if o.Resolver == nil {
		o.Resolver = net.DefaultResolver
	}
	f := &Finder{opts: o, wanted: make(chan struct{}, 1)}
	f.last.Store(&lookupResult{})
	f.hints.Store(new([]string))
	return f
}

// Hint sets addresses learned elsewhere, replacing the previous hints.
func (f *Finder) Hint(addresses ...string) {
	addresses = addresses[:min(len(addresses), maxAddresses)]
	f.hints.Store(&addresses)
}

// withHints adds the hinted and gossiped addresses to a lookup result.
func (f *Finder) withHints(all []string) []string {
	all = slices.Clone(all)
	more := *f.hints.Load()
	if f.opts.Gossiped != nil {
		more = slices.Concat(more, f.opts.Gossiped())
	}
	for _, h := range more {
		if !slices.Contains(all, h) {
			all = append(all, h)
		}
	}
	return all
}

// Lookup returns all current addresses as HOST:PORT, and an error for the seeds that did not resolve.
func (f *Finder) Lookup(ctx context.Context) ([]string, error) {
	last := f.last.Load()
	if !last.at.IsZero() && time.Since(last.at) < minLookupInterval {
		return f.withHints(last.addresses), last.err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	now := &lookupResult{}
	var errs []error
	for _, seed := range f.opts.Seeds {
		some, err := f.resolveSeed(ctx, seed)
		if err != nil {
			errs = append(errs, err)
		}
		for _, a := range some {
			if len(now.addresses) < maxAddresses && !slices.Contains(now.addresses, a) {
				now.addresses = append(now.addresses, a)
			}
		}
	}
	now.err, now.at = errors.Join(errs...), time.Now()
	f.last.Store(now)
	return f.withHints(now.addresses), now.err
}

func (f *Finder) resolveSeed(ctx context.Context, seed string) ([]string, error) {
	name, isSRV := strings.CutPrefix(seed, SRV)
	if !isSRV {
		host, port, err := net.SplitHostPort(seed)
		if err != nil {
			return nil, err
		}
		return f.resolveHost(ctx, host, port)
	}
	_, records, err := f.opts.Resolver.LookupSRV(ctx, "", "", name)
	if err != nil {
		return nil, lookupError(name, err)
	}
	var all []string
	var errs []error
	for _, r := range records[:min(len(records), maxAddresses)] {
		some, err := f.resolveHost(ctx, strings.TrimSuffix(r.Target, "."), strconv.Itoa(int(r.Port)))
		all, errs = append(all, some...), append(errs, err)
	}
	return all, errors.Join(errs...)
}

// resolveHost resolves a host to HOST:PORT addresses.
func (f *Finder) resolveHost(ctx context.Context, host, port string) ([]string, error) {
	if _, err := netip.ParseAddr(host); err == nil {
		return []string{net.JoinHostPort(host, port)}, nil
	}
	ips, err := f.opts.Resolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, lookupError(host, err)
	}
	all := make([]string, len(ips))
	for i, ip := range ips {
		all[i] = net.JoinHostPort(ip.Unmap().String(), port)
	}
	return all, nil
}

// lookupError returns the error for a failed lookup. The name may resolve later, because DNS records are often created
// together with the nodes.
func lookupError(name string, err error) error {
	var e *net.DNSError
	if errors.As(err, &e) && e.IsNotFound {
		return fmt.Errorf("%s is not in DNS yet", name)
	}
	return fmt.Errorf("DNS: %w", err)
}

// Cached returns the addresses from the last lookup without blocking, and asks Run to refresh them.
func (f *Finder) Cached() []string {
	select {
	case f.wanted <- struct{}{}:
	default:
	}
	return f.withHints(f.last.Load().addresses)
}

// Run performs the lookups that Known requests, until ctx ends.
func (f *Finder) Run(ctx context.Context) {
	for {
		select {
		case <-f.wanted:
			_, _ = f.Lookup(ctx) // Callers that wait for an address report the error.
		case <-ctx.Done():
			return
		}
	}
}
