package commitlog

import "github.com/barnabas-log/barnabas/model"

// maxCachedPositions is the number of positions that a log caches. It covers a few tailing readers and the ends of
// recent appends, including the high watermark. 32 positions take 768 bytes.
const maxPlaces = 32

// place is a cached file position. The first batch at or after offset begins at pos in the given segment.
type place struct {
	offset, segment model.Offset
	pos             int64
}

// places caches where recent reads and appends ended, so that sequential readers need no index lookup. The oldest
// entry is evicted first. An idle log has none.
type places struct {
	ring []place // Grows up to maxPlaces.
	n    int     // The number of positions ever added; the latest is number n-1.
}

func (p *places) add(at place) {
	if p.n > 0 {
		if last := &p.ring[(p.n-1)%maxPlaces]; last.offset == at.offset {
			*last = at
			return
		}
	}
	if len(p.ring) < maxPlaces {
		p.ring = append(p.ring, at)
	} else {
		p.ring[p.n%maxPlaces] = at
	}
	p.n++
}

// find returns the cached position of an offset, the newest if there are two.
func (p *places) find(offset model.Offset) (place, bool) {
	for i := p.n - 1; i >= max(0, p.n-maxPlaces); i-- {
		if at := p.ring[i%maxPlaces]; at.offset == offset {
			return at, true
		}
	}
	return place{}, false
}

// forget drops everything, after a truncation, or when the log is idle.
func (p *places) forget() { *p = places{} }
