package partition

import "github.com/barnabas-log/barnabas/internal/storage/producerstate"

// Producers returns the state of the partition's producers, sorted by ID. As in Kafka, followers serve it too.
func (p *Partition) Producers() ([]producerstate.Producer, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkOpenLocked(); err != nil {
		return nil, err
	}
	return p.mu.producers.Active(), nil
}
