package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"
)

// serviceTimeout is how long after the last fault each client must have been served again. It allows for a session timeout,
// an election and replica.lag.time.max.ms in a row. docs/internals/testing.md#fault-tests states it.
const serviceTimeout = time.Minute

var errNotServed = errors.New("not served again")

// checkServedSince is called when a client has been served, and returns an error if that took too long.
func checkServedSince(lastFault time.Time, client string) error {
	if took := time.Since(lastFault); took > serviceTimeout {
		return fmt.Errorf("%s was %w until %v after the last fault", client, errNotServed, took)
	}
	return nil
}

// workDuring runs the clients during injectFaults, which must heal its faults before it returns. Then each client must
// complete what it has begun, and write to each of its partitions, within serviceTimeout.
func (c *Cluster) workDuring(injectFaults func() error) error {
	var (
		done      = make(chan struct{})
		lastFault time.Time // It is set before done is closed.
		clients   []func() error
	)
	for _, w := range c.writers {
		clients = append(clients, func() error {
			if err := w.work(done); err != nil {
				return err
			}
			return cmp.Or(w.useEachPartition(), checkServedSince(lastFault, w.host.name))
		})
	}
	for _, t := range c.javaTopics {
		for _, p := range t.producers {
			clients = append(clients, func() error { return p.work(done) })
		}
	}

	var working sync.WaitGroup
	errs := make([]error, len(clients))
	for i, work := range clients {
		working.Go(func() { errs[i] = work() })
	}
	err := injectFaults()
	lastFault = time.Now()
	close(done)
	working.Wait()
	return errors.Join(err, errors.Join(errs...))
}

// useEachPartition writes a batch to each partition, reads it, and commits the offset.
func (w *writer) useEachPartition() error {
	for i := range w.parts {
		if err := w.produce(i); err != nil {
			return err
		}
		if err := cmp.Or(w.read(i, w.parts[i].acked-1), w.commit(i)); err != nil {
			return err
		}
	}
	return nil
}
