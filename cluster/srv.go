package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

const srvPrefix = "srv:"

// srvTimeout bounds one lookup. It lets the resolver try a second name server after its default timeout of 5 s.
const srvTimeout = 10 * time.Second

// IsSRV reports whether a bootstrap address names a DNS SRV record, as srv:_kafka._tcp.example.com does. The
// address srv:9092 is a host and a port.
func IsSRV(address string) bool {
	name, ok := strings.CutPrefix(address, srvPrefix)
	return ok && strings.Trim(name, "0123456789") != "" && !strings.ContainsAny(name, ":/ ")
}

// LookupSRV returns the host:port addresses that the record srv:NAME lists, by priority and weight (RFC 2782). It
// uses [net.DefaultResolver]. The hosts keep their trailing dot, so that no search domain is applied to them.
func LookupSRV(ctx context.Context, address string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, srvTimeout)
	defer cancel()
	// The resolver returns the valid records together with an error about the others.
	_, records, err := net.DefaultResolver.LookupSRV(ctx, "", "", strings.TrimPrefix(address, srvPrefix))
	var addresses []string
	for _, r := range records {
		if r.Target != "." { // A single dot means that the service is not available.
			addresses = append(addresses, net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
		}
	}
	switch {
	case len(addresses) > 0:
		return addresses, nil
	case err != nil:
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return nil, fmt.Errorf("%s: the SRV record lists no broker", address)
}

// resolveSeeds looks up the SRV records among the seeds. A record whose lookup fails keeps its last targets.
func (m *Map) resolveSeeds(ctx context.Context) error {
	var errs []error
	for _, seed := range m.seeds {
		if !IsSRV(seed) {
			continue
		}
		targets, err := LookupSRV(ctx, seed)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		m.mu.Lock()
		m.mu.srvTargets[seed] = targets
		m.mu.Unlock()
	}
	return errors.Join(errs...)
}

// seedAddressesLocked returns the seeds, with each SRV record replaced by its last known targets.
func (m *Map) seedAddressesLocked() []string {
	var addresses []string
	for _, seed := range m.seeds {
		if IsSRV(seed) {
			addresses = append(addresses, m.mu.srvTargets[seed]...)
		} else {
			addresses = append(addresses, seed)
		}
	}
	return addresses
}

// withSRVFallback calls try, which tries all known addresses. If that fails, it looks up the SRV records, and calls try
// again if they list a new address. So a client follows a cluster whose brokers have all been replaced.
func (m *Map) withSRVFallback(ctx context.Context, try func() error) error {
	if !slices.ContainsFunc(m.seeds, IsSRV) {
		return try()
	}
	tried := m.addresses()
	err := try()
	if err == nil || ctx.Err() != nil || m.isClosed() {
		return err
	}
	lookupErr := m.resolveSeeds(ctx)
	if slices.ContainsFunc(m.addresses(), func(address string) bool { return !slices.Contains(tried, address) }) {
		err = try()
	}
	if err != nil && lookupErr != nil {
		return fmt.Errorf("%w: %w", err, lookupErr)
	}
	return err
}

func (m *Map) isClosed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.closed
}
