package partition

import "github.com/barnabas-log/barnabas/internal/storage/producerstate"

// Producers returns what is known of the producers that wrote here, in the
// order of their ids. As in Kafka, a follower answers too.
func (p *Partition) Producers() ([]producerstate.Producer, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.openLocked(); err != nil {
		return nil, err
	}
	return p.mu.producers.Active(), nil
}
