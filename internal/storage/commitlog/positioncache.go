package commitlog

import "github.com/barnabas-log/barnabas/model"

// maxCachedPositions is the number of positions that a log caches. It covers a few tailing readers and the ends of
// recent appends, including the high watermark. 32 positions take 768 bytes.
const maxCachedPositions = 32

// cachedPosition is a cached file position. The first batch at or after offset begins at pos in the given segment.
type cachedPosition struct {
	offset, segment model.Offset
	pos             int64
}

// positionCache caches where recent reads and appends ended, so that sequential readers need no index lookup. The
// oldest entry is evicted first. An idle log has none.
type positionCache struct {
	ring  []cachedPosition // Grows up to maxCachedPositions.
	added int              // The number of positions ever added. The latest has the number added-1.
}

func (p *positionCache) add(at cachedPosition) {
	if p.added > 0 {
		if last := &p.ring[(p.added-1)%maxCachedPositions]; last.offset == at.offset {
			*last = at
			return
		}
	}
	if len(p.ring) < maxCachedPositions {
		p.ring = append(p.ring, at)
	} else {
		p.ring[p.added%maxCachedPositions] = at
	}
	p.added++
}

// find returns the cached position of an offset, the newest if there are two.
func (p *positionCache) find(offset model.Offset) (cachedPosition, bool) {
	for i := p.added - 1; i >= max(0, p.added-maxCachedPositions); i-- {
		if at := p.ring[i%maxCachedPositions]; at.offset == offset {
			return at, true
		}
	}
	return cachedPosition{}, false
}

// reset empties the cache. It is called after a truncation and when the log is idle.
func (p *positionCache) reset() { *p = positionCache{} }
