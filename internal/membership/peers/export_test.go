package peers

// Known is how many addresses are remembered.
func (p *Peers) Known() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.mu.peers)
}
