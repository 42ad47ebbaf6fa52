package controller

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// HandoverVersion is a feature that a node registers if it knows [metadata.Partition.SteppingDown].
const HandoverVersion = "barnabas.handover.version"

// maxShutdownHandover is how long a controlled shutdown waits for successors to catch up. It leaves most of the broker's
// own timeout of 20 seconds for the rest of the shutdown. Other handovers need no limit, because a successor that does
// not catch up leaves the ISR.
const maxShutdownHandover = 5 * time.Second

// isStoppingLeader reports whether a broker in controlled shutdown still leads a partition, and can hand it over.
func isStoppingLeader(b *metadata.Broker, p *metadata.Partition) bool {
	return b != nil && b.ID == p.Leader && b.Stopping && !b.Fenced && isOnline(p, b.ID, b.Directories)
}

// endOverdueHandovers replaces a stopping broker as the leader of its partitions, once it has had its time to hand them over.
func (l *Liveness) endOverdueHandovers(image *metadata.Image, b *metadata.Broker, s *session, now time.Time) (records []metadata.Record) {
	if s.handoverDeadline.IsZero() {
		s.handoverDeadline = now.Add(maxShutdownHandover)
	}
	if now.Before(s.handoverDeadline) {
		return nil
	}
	policies := l.rules.policies(image)
	image.Topics("", func(t *metadata.Topic) bool {
		for i, p := range t.Partitions {
			if p.Leader == b.ID && len(records) < maxAlteredPartitions {
				v := newPartitionUpdate(image, policies(t), t, int32(i))
				v.handedOver = true
				records = append(records, v.build()...)
			}
		}
		return len(records) < maxAlteredPartitions
	})
	return records
}
