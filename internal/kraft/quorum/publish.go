package quorum

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// snapshotCheckInterval is how often an idle node checks whether a snapshot is due. One can be due without new
// records if the node read a long log at startup, or if the snapshot interval has passed.
const snapshotCheckInterval = 10 * time.Second

const (
	// maxUnpublished bounds the images waiting to be published. Proposals wait while it is reached.
	maxUnpublished = 2 * maxProposals
	// maxUnpublishedOfClients is the part of it that clients may fill. The rest is for heartbeats and ISR changes.
	maxUnpublishedOfClients = maxProposals
)

// publish applies images in order until publishQueue is closed. It creates directories and opens logs, so it runs apart
// from the event loop. A proposal completes only after its image and all earlier ones are visible, because a
// rejection may depend on them.
func (q *Quorum) publish() error {
	ticker := time.NewTicker(snapshotCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case q.publishBeat <- struct{}{}:
		case <-ticker.C:
			if err := q.maybeSnapshot(); err != nil {
				return err
			}
		case s, ok := <-q.publishQueue:
			if !ok {
				return nil
			}
			if err := q.publishChange(s); err != nil {
				return err
			}
			q.publishQueueSpace.Wake()
		}
	}
}

// publishChange publishes one change.
func (q *Quorum) publishChange(s pendingChange) error {
	if s.image != nil {
		// Let the node apply the image before requests can see it, so that a request never finds a partition in the
		// image that the node has not tried to create yet.
		q.opts.Publish(s.delta, s.image)
		q.lastPublished = s
		q.setImage(s.image)
	}
	if s.proposal != nil {
		s.proposal.done <- s.proposal.err
	}
	return q.maybeSnapshot()
}

// setImage makes an image current and wakes its waiters.
func (q *Quorum) setImage(image *metadata.Image) {
	q.image.Store(image)
	next := make(chan struct{})
	close(*q.changed.Swap(&next))
}
