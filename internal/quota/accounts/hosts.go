package accounts

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
)

// maxHosts limits the hosts that a report lists for one client.
const maxHosts = 4

// hostsOf returns [Client.HostCount] and [Client.Hosts] for a client's connections.
func hostsOf(meters []*Meter, now int64) (count int, listed []Host) {
	byAddress := map[netip.Addr]*Host{}
	for _, m := range meters {
		m.addToHost(byAddress, now)
	}
	hosts := slices.SortedFunc(maps.Values(byAddress), func(a, b *Host) int {
		return cmp.Or(cmp.Compare(b.Recent.Requests, a.Recent.Requests), a.Address.Compare(b.Address))
	})
	for i, h := range hosts {
		if i < maxHosts-1 || i == len(hosts)-1 {
			listed = append(listed, *h)
		}
	}
	return len(hosts), listed
}

func (m *Meter) addToHost(hosts map[netip.Addr]*Host, now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, address := range m.mu.details.addresses { // A connection has one at most.
		h := hosts[address]
		if h == nil {
			h = &Host{Address: address}
			hosts[address] = h
		}
		h.Connections++
		m.mu.recent.each(now/recentBucket, func(_ int64, c *Counts) { h.Recent.Add(c) })
	}
}
