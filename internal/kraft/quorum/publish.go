package quorum

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// snapshotLook is how often it is looked whether a snapshot is due where nothing changes:
// what a start has read may be worth one, and an old one has its time.
const snapshotLook = 10 * time.Second

// maxSteps bounds the images that wait to be acted on. What would go beyond it
// is not decided yet.
const maxSteps = 2 * maxProposals

// publish acts on images, one after the other, until steps is closed. It makes
// directories and opens logs: who decides and syncs does not wait for it. Nobody
// is answered before his image can be seen, nor before those that were decided
// earlier can: a refusal may rest on them.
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

// take makes the node act on one step.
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

// show makes an image the newest and wakes who waits for it.
func (q *Quorum) show(image *metadata.Image) {
	q.image.Store(image)
	next := make(chan struct{})
	close(*q.changed.Swap(&next))
}
