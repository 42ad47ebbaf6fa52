package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/wire"
)

// historyTimeout is how long records wait for the controller before they are dropped, to be fetched again.
const historyTimeout = 5 * time.Second

var errHistoryUnsaved = errors.New("the controller has not saved the partition's history")

// historySaver drives a [bridgestate.Saver]. Except for run, only the writer's goroutine uses it.
type historySaver struct {
	bridge   *Bridge
	machine  *bridgestate.Saver
	appender appender

	requests  chan []bridgestate.HistoryChange
	responses chan *bridgestate.Response
}

func newHistorySaver(b *Bridge) *historySaver {
	return &historySaver{
		bridge: b, machine: bridgestate.NewSaver(), appender: newAppender(b),
		requests: make(chan []bridgestate.HistoryChange, 1), responses: make(chan *bridgestate.Response, 1),
	}
}

// store appends the runs that may be appended now. It does not wait for commits, so a partition that lacks replicas delays no
// other. It also saves the unsaved histories of the due partitions.
func (s *historySaver) store(work *bridgestate.Work, due []*bridgestate.Partition) outcomes {
	var response *bridgestate.Response
	select {
	case response = <-s.responses:
	default:
	}
	plan, out := s.machine.Plan(time.Now(), work, response), outcomes{}
	for _, a := range plan.Appends {
		p := partOf(a.Part)
		if out[p] == nil {
			out[p] = s.appender.append(p, a.Run)
		}
		if out[p] != nil {
			s.machine.AppendFailed(a.Part)
			s.appender.logRejection(p, &a.Run, out[p])
		}
	}
	clear(plan.Appends) // The writer releases the messages.
	for _, p := range plan.Dropped {
		out[partOf(p)] = errHistoryUnsaved
	}
	if changes := s.machine.Request(time.Now(), due); len(changes) > 0 {
		s.requests <- changes
	}
	return out
}

// run sends the requests until ctx ends.
func (s *historySaver) run(ctx context.Context) {
	var loggedAt time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case changes := <-s.requests:
			if err := s.send(ctx, changes); err != nil && ctx.Err() == nil && time.Since(loggedAt) >= rejectionLogInterval {
				loggedAt = time.Now()
				s.bridge.opts.Log.Warn("cannot save epochs of dafka producers, records of a new epoch or after a gap wait for the controller",
					"topic", changes[0].Topic, "partition", changes[0].Index, "partitions", len(changes), "err", err)
			}
		}
	}
}

// send passes a request to the controller, and its response to the writer.
func (s *historySaver) send(ctx context.Context, changes []bridgestate.HistoryChange) error {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	reply, err := requestAssignment(ctx, s.bridge.opts.ToController, assignmentRequest{Histories: changes})
	if errors.Is(err, wire.InvalidRequest) { // The controller runs Kafka or release 0.8.0.
		err = nil
	}
	s.responses <- &bridgestate.Response{Saved: reply.Saved, IsUnsupported: err == nil && reply.Saved == nil}
	s.bridge.writer.wake.Wake()
	return err
}
