package peers

// AddressCount returns how many addresses are remembered.
func (p *Peers) AddressCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.mu.peers)
}
