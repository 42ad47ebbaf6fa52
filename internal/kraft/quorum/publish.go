package quorum

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// snapshotLook is how often an idle node checks whether a snapshot is due, either for the log read at startup or
// because the snapshot interval has passed.
const snapshotLook = 10 * time.Second

// maxSteps bounds the images waiting to be published. Proposals wait while it is reached.
const maxSteps = 2 * maxProposals

// publish applies images in order until steps is closed. It creates directories and opens logs, so it runs apart
// from the event loop. A proposal completes only after its image and all earlier ones are visible, because a
// rejection may depend on them.
func (q *Quorum) publish() error {
	look := time.NewTicker(snapshotLook)
	defer look.Stop()
	for {
		select {
		case q.publishBeat <- struct{}{}:
		case <-look.C:
			if err := q.maybeSnapshot(); err != nil {
				return err
			}
		case s, ok := <-q.steps:
			if !ok {
				return nil
			}
			if err := q.take(s); err != nil {
				return err
			}
			select {
			case q.space <- struct{}{}:
			default:
			}
		}
	}
}

// take publishes one step.
func (q *Quorum) take(s step) error {
	if s.image != nil {
		q.opts.Publish(s.delta, s.image)
		q.acted = s
		q.show(s.image)
	}
	if s.proposal != nil {
		s.proposal.done <- s.proposal.err
	}
	return q.maybeSnapshot()
}

// show makes an image current and wakes its waiters.
func (q *Quorum) show(image *metadata.Image) {
	q.image.Store(image)
	next := make(chan struct{})
	close(*q.changed.Swap(&next))
}
