package rfc46

// fetchRequest is a fetch request for a range of a partition that has not been fully served.
type fetchRequest struct {
	requester []byte
	partition int // The reader's partition number; 0 in a producer.
	next, end uint64
	wanted    EpochID // If not 0, only this epoch's records are served.
}

// requestKey identifies a request. A new request for a partition replaces the same requester's earlier one for the same epoch.
type requestKey struct {
	requester string
	partition int
	wanted    EpochID
}

// fetchQueue is a bounded set of fetch requests, served round-robin so that a long one does not block the others.
// Requests over the limit are dropped, and the requester retries.
type fetchQueue struct {
	max   int
	ring  []*fetchRequest
	turn  int // Index in ring of the next request to serve.
	known map[requestKey]*fetchRequest
}

func newFetchQueue(limit int) fetchQueue {
	return fetchQueue{max: limit, known: map[requestKey]*fetchRequest{}}
}

// add adds a request if there is space for it.
func (q *fetchQueue) add(requester []byte, partition int, wanted EpochID, next, end uint64) {
	if old := q.known[requestKey{string(requester), partition, wanted}]; old != nil {
		old.next, old.end = next, end
		return
	}
	if len(q.ring) >= q.max {
		return
	}
	it := &fetchRequest{requester: append([]byte(nil), requester...), partition: partition, wanted: wanted, next: next, end: end}
	q.known[requestKey{string(requester), partition, wanted}] = it
	q.ring = append(q.ring, it)
}

// pick returns the next request to serve, or nil.
func (q *fetchQueue) pick() *fetchRequest {
	if len(q.ring) == 0 {
		return nil
	}
	q.turn %= len(q.ring)
	return q.ring[q.turn]
}

// advance moves the round-robin position to the next request.
func (q *fetchQueue) advance() { q.turn++ }

// drop removes a request.
func (q *fetchQueue) drop(it *fetchRequest) {
	delete(q.known, requestKey{string(it.requester), it.partition, it.wanted})
	for i, other := range q.ring {
		if other == it {
			q.ring = append(q.ring[:i], q.ring[i+1:]...)
			if i < q.turn {
				q.turn--
			}
			return
		}
	}
}
