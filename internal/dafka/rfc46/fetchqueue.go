package rfc46

// question is a fetch request for a range of a partition that has not been fully served.
type question struct {
	asker     []byte
	partition int // The reader's partition number; 0 in a producer.
	next, end uint64
}

// asked identifies a request. A new request for a partition replaces the same requester's earlier one.
type asked struct {
	asker     string
	partition int
}

// questions is a bounded set of fetch requests, served round-robin so that a long one does not block the others.
// Requests over the limit are dropped, and the requester retries.
type questions struct {
	max   int
	ring  []*question
	turn  int // Index in ring of the next request to serve.
	known map[asked]*question
}

func newQuestions(most int) questions { return questions{max: most, known: map[asked]*question{}} }

// ask adds a request and reports whether there was space for it.
func (q *questions) ask(asker []byte, partition int, next, end uint64) bool {
	if old := q.known[asked{string(asker), partition}]; old != nil {
		old.next, old.end = next, end
		return true
	}
	if len(q.ring) >= q.max {
		return false
	}
	it := &question{asker: append([]byte(nil), asker...), partition: partition, next: next, end: end}
	q.known[asked{string(asker), partition}] = it
	q.ring = append(q.ring, it)
	return true
}

// pick returns the next request to serve, or nil.
func (q *questions) pick() *question {
	if len(q.ring) == 0 {
		return nil
	}
	q.turn %= len(q.ring)
	return q.ring[q.turn]
}

// pass advances to the following request.
func (q *questions) pass() { q.turn++ }

// drop removes a request.
func (q *questions) drop(it *question) {
	delete(q.known, asked{string(it.asker), it.partition})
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
