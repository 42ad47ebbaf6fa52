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
	// pause is the minimum interval between lookups, however many connection attempts occur.
	pause = time.Second
	// patience is the timeout of one lookup.
	patience = 5 * time.Second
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
	// Places are HOST:PORT, where a host may have several addresses, or srv:NAME.
	Places   []string
	Resolver Resolver // Nil selects the system resolver.
	// Heard, if not nil, returns additional addresses. It must not block.
	Heard func() []string
}

// Finder finds node addresses. It is safe for concurrent use.
type Finder struct {
	opts   Options
	found  atomic.Pointer[found]
	hints  atomic.Pointer[[]string]
	wanted chan struct{}
}

// found is the result of a lookup.
type found struct {
	addresses []string
	why       error // Errors for the places that did not resolve.
	at        time.Time
}

// New returns a Finder that has looked up nothing yet.
func New(o Options) *Finder {
	if o.Resolver == nil {
		o.Resolver = net.DefaultResolver
	}
	f := &Finder{opts: o, wanted: make(chan struct{}, 1)}
	f.found.Store(&found{})
	f.hints.Store(new([]string))
	return f
}

// Hint sets addresses learned elsewhere, replacing the previous hints.
func (f *Finder) Hint(addresses ...string) {
	addresses = addresses[:min(len(addresses), maxAddresses)]
	f.hints.Store(&addresses)
}

// with adds the hinted and gossiped addresses to a lookup result.
func (f *Finder) with(all []string) []string {
	all = slices.Clone(all)
	more := *f.hints.Load()
	if f.opts.Heard != nil {
		more = slices.Concat(more, f.opts.Heard())
	}
	for _, h := range more {
		if !slices.Contains(all, h) {
			all = append(all, h)
		}
	}
	return all
}

// Look returns all current addresses as HOST:PORT, and an error for the places that did not resolve.
func (f *Finder) Look(ctx context.Context) ([]string, error) {
	last := f.found.Load()
	if !last.at.IsZero() && time.Since(last.at) < pause {
		return f.with(last.addresses), last.why
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	now := &found{}
	var errs []error
	for _, place := range f.opts.Places {
		some, err := f.look(ctx, place)
		if err != nil {
			errs = append(errs, err)
		}
		for _, a := range some {
			if len(now.addresses) < maxAddresses && !slices.Contains(now.addresses, a) {
				now.addresses = append(now.addresses, a)
			}
		}
	}
	now.why, now.at = errors.Join(errs...), time.Now()
	f.found.Store(now)
	return f.with(now.addresses), now.why
}

func (f *Finder) look(ctx context.Context, place string) ([]string, error) {
	name, isSRV := strings.CutPrefix(place, SRV)
	if !isSRV {
		host, port, err := net.SplitHostPort(place)
		if err != nil {
			return nil, err
		}
		return f.addresses(ctx, host, port)
	}
	_, records, err := f.opts.Resolver.LookupSRV(ctx, "", "", name)
	if err != nil {
		return nil, unknown(name, err)
	}
	var all []string
	var errs []error
	for _, r := range records[:min(len(records), maxAddresses)] {
		some, err := f.addresses(ctx, strings.TrimSuffix(r.Target, "."), strconv.Itoa(int(r.Port)))
		all, errs = append(all, some...), append(errs, err)
	}
	return all, errors.Join(errs...)
}

// addresses resolves a host to HOST:PORT addresses.
func (f *Finder) addresses(ctx context.Context, host, port string) ([]string, error) {
	if _, err := netip.ParseAddr(host); err == nil {
		return []string{net.JoinHostPort(host, port)}, nil
	}
	ips, err := f.opts.Resolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, unknown(host, err)
	}
	all := make([]string, len(ips))
	for i, ip := range ips {
		all[i] = net.JoinHostPort(ip.Unmap().String(), port)
	}
	return all, nil
}

// unknown returns the error for a failed lookup. The name may resolve later, because DNS records are often created
// together with the nodes.
func unknown(name string, err error) error {
	var e *net.DNSError
	if errors.As(err, &e) && e.IsNotFound {
		return fmt.Errorf("DNS does not know %s yet", name)
	}
	return fmt.Errorf("DNS: %w", err)
}

// Known returns the addresses from the last lookup without blocking, and asks Run to refresh them.
func (f *Finder) Known() []string {
	select {
	case f.wanted <- struct{}{}:
	default:
	}
	return f.with(f.found.Load().addresses)
}

// Run performs the lookups that Known requests, until ctx ends.
func (f *Finder) Run(ctx context.Context) {
	for {
		select {
		case <-f.wanted:
			_, _ = f.Look(ctx) // Callers that wait for an address report the error.
		case <-ctx.Done():
			return
		}
	}
}
