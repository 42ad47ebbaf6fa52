package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// fetchNear is the first version in which a client says in which rack it is, and is sent
// to a follower there (KIP-392).
const fetchNear = 11

// rackOf is the rack of a client that may read from followers, or "".
func (f *fetchAnswer) rackOf(rack string) string {
	if f.call.Version < fetchNear || f.isolation == partition.Everything {
		return ""
	}
	return rack
}

// nearest is the follower that a client had better read from: one in its rack, if that is
// wanted, or the tail of a chain. model.NoNode if there is none, or the leader is in that
// rack itself. Who names no rack may not know that there are followers to read from.
func (f *fetchAnswer) nearest(p *fetchPart, t *metadata.Topic) model.NodeID {
	if f.rack == "" {
		return model.NoNode
	}
	if f.session.opts.Config.Cluster.Nearest {
		image := f.session.opts.Metadata.Image()
		near := func(id model.NodeID) bool {
			b := image.Broker(id)
			return b != nil && !b.Fenced && b.Rack != nil && *b.Rack == f.rack
		}
		if near(t.Partitions[p.index].Leader) {
			return model.NoNode
		}
		if id := p.partition.Nearest(p.want.From, near); id != model.NoNode {
			return id
		}
	}
	if !p.partition.Config().Chain {
		return model.NoNode
	}
	tail := model.NoNode
	if chain := t.Partitions[p.index].Chain(); len(chain) > 0 {
		tail = chain[len(chain)-1]
	}
	return p.partition.Nearest(p.want.From, func(id model.NodeID) bool { return id == tail })
}
