package election

// offsets is a set of offsets.
type offsets uint8

func (s offsets) has(offset int8) bool { return s&(1<<offset) != 0 }

// history returns a log as its leader epoch checkpoint describes it: an offset that the replica never received counts
// toward the epoch before it, or toward epoch 0 if there is none.
func (l log) history(unseen offsets) log {
	var epoch int8
	for offset := range l.end {
		if !unseen.has(offset) {
			epoch = l.records[offset].epoch
		}
		l.records[offset].epoch = epoch
	}
	return l
}

func (n *node) history() log { return n.log.history(n.unseen) }

// copyNext appends the next record that the leader still has.
func (n *node) copyNext(leader *node) {
	for n.log.end < leader.log.end {
		offset := n.log.end
		if n.log = n.log.with(leader.log.records[offset]); !leader.compacted.has(offset) {
			return
		}
		n.compacted, n.unseen = n.compacted|1<<offset, n.unseen|1<<offset
	}
}

// fitToEnd follows a truncation. A log cannot end in a gap.
func (n *node) fitToEnd() {
	for n.log.end > 0 && n.compacted.has(n.log.end-1) {
		n.log = n.log.prefix(n.log.end - 1)
	}
	kept := offsets(1)<<n.log.end - 1
	n.compacted, n.unseen, n.synced, n.start = n.compacted&kept, n.unseen&kept, min(n.synced, n.log.end), min(n.start, n.log.end)
}
