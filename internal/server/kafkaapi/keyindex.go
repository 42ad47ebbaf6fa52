package kafkaapi

// keyIndex numbers the distinct keys of a request, to merge duplicates. It searches a few keys linearly, so that
// typical requests need no map, and hashes many, so that a hostile request cannot take quadratic time.
type keyIndex[K comparable] struct {
	few  []K
	many map[K]int
	n    int
}

// maxLinearKeys is roughly the size at which a map becomes faster than a linear search.
const maxLinearKeys = 16

// at returns the index of k in order of first appearance, and whether k is new.
func (p *keyIndex[K]) at(k K) (place int, isNew bool) {
	if p.many == nil {
		for i := range p.few {
			if p.few[i] == k {
				return i, false
			}
		}
		if len(p.few) < maxLinearKeys {
			p.few = append(p.few, k)
			p.n++
			return p.n - 1, true
		}
		p.many = make(map[K]int, 4*maxLinearKeys)
		for i, k := range p.few {
			p.many[k] = i
		}
	}
	if i, ok := p.many[k]; ok {
		return i, false
	}
	p.many[k] = p.n
	p.n++
	return p.n - 1, true
}

// reset clears all keys, because they may point into the request buffer.
func (p *keyIndex[K]) reset() {
	clear(p.few)
	p.few, p.many, p.n = p.few[:0], nil, 0
}
