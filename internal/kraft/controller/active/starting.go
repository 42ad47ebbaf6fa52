package active

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/syncmap"
	"github.com/barnabas-log/barnabas/model"
)

// startingBrokers follows the metadata on every node, so that a new controller knows which brokers registered with its
// predecessor and are still recovering their logs. The zero value is ready for use.
type startingBrokers struct {
	seen syncmap.Map // Maps model.NodeID to incarnation.
}

type incarnation struct {
	epoch int64
	// registeredAt is zero once the broker has been unfenced, and if it registered before this node started.
	registeredAt time.Time
}

func (s *startingBrokers) observe(image *metadata.Image, now time.Time) {
	for _, b := range image.Brokers() {
		last, known := s.seen.Load(b.ID)
		switch {
		case known && b.Fenced && last.(incarnation).epoch != b.Epoch:
			s.seen.Store(b.ID, incarnation{b.Epoch, now})
		case !known || !b.Fenced && last != incarnation{epoch: b.Epoch}:
			s.seen.Store(b.ID, incarnation{epoch: b.Epoch})
		}
	}
}

func (s *startingBrokers) each(visit func(id model.NodeID, registeredAt time.Time)) {
	for id, last := range s.seen.Range {
		if at := last.(incarnation).registeredAt; !at.IsZero() {
			visit(id.(model.NodeID), at)
		}
	}
}
