// Package discovery knows where other nodes may be: addresses and names that somebody
// configured, as DNS has them at the moment. It never knows who is there, or what is
// asked of them: what it finds is a hint.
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
	// pause is between two look-ups of the same names: many tries may come in it.
	pause = time.Second
	// patience is how long one look-up may take.
	patience = 5 * time.Second
	// maxAddresses is more than a name has that stands for the nodes of one cluster.
	maxAddresses = 200
)

// SRV begins what names a record of DNS that lists nodes with their ports (RFC 2782).
const SRV = "srv:"

// Resolver asks DNS. The system's is a [net.Resolver].
type Resolver interface {
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Options of a Finder.
type Options struct {
	// Places are HOST:PORT, where a host may have several addresses, or srv:NAME.
	Places   []string
	Resolver Resolver // Nil is the system's.
	// Heard returns further addresses, without waiting; nil is none.
	Heard func() []string
}

// Finder finds addresses of nodes. Its methods may be called by many goroutines at once.
type Finder struct {
	opts   Options
	found  atomic.Pointer[found]
	hints  atomic.Pointer[[]string]
	wanted chan struct{}
}

// found is what a look-up came to.
type found struct {
	addresses []string
	why       error // Of places that were not found.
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

// Hint names addresses that somebody else has found, in place of those named before.
func (f *Finder) Hint(addresses ...string) {
	addresses = addresses[:min(len(addresses), maxAddresses)]
	f.hints.Store(&addresses)
}

// with are the addresses of a look-up, and those that were named.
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

// Look returns all addresses, HOST:PORT, as they are now, and why some places have none.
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

// addresses are those of a host.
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

// unknown is the error of a name that was not found. It may be there later: names of
// nodes often come with the nodes.
func unknown(name string, err error) error {
	var e *net.DNSError
	if errors.As(err, &e) && e.IsNotFound {
		return fmt.Errorf("DNS does not know %s yet", name)
	}
	return fmt.Errorf("DNS: %w", err)
}

// Known returns the addresses of the last look-up without waiting, and has Run look again.
func (f *Finder) Known() []string {
	select {
	case f.wanted <- struct{}{}:
	default:
	}
	return f.with(f.found.Load().addresses)
}

// Run looks up what Known is asked for, until ctx ends.
func (f *Finder) Run(ctx context.Context) {
	for {
		select {
		case <-f.wanted:
			_, _ = f.Look(ctx) // Who waits for an address says so.
		case <-ctx.Done():
			return
		}
	}
}
