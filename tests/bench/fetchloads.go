package main

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// consumerGroups is how many consumers read the topic of measureFanOut.
const consumerGroups = 5

// withTopic creates the topic of a load, and deletes it after do.
func (b *broker) withTopic(l load, do func(topic string, args []string) error) error {
	b.topics++
	topic := fmt.Sprint("fetched", b.topics)
	create := []string{"topic", "create", topic, "-b", b.addr, "-p", strconv.Itoa(l.partitions)}
	for _, c := range b.configsOf(l) {
		create = append(create, "-c", c)
	}
	if err := barnabas(create...); err != nil {
		return err
	}
	err := do(topic, []string{"-b", b.addr, "--topic", topic, "--bytes", scaledBytes(l.bytes), "--pid", strconv.Itoa(b.PID())})
	return errors.Join(err, barnabas("topic", "delete", topic, "-b", b.addr, "--yes"))
}

// measureColdRead measures the first read of a topic that is not in the page cache.
func measureColdRead(b *broker, l load) (r row, err error) {
	err = b.withTopic(l, func(topic string, args []string) error {
		if _, err := benchRow(append([]string{"produce"}, args...)...); err != nil {
			return err
		}
		syscall.Sync()
		time.Sleep(time.Second) // The disk no longer counts as having producers.
		for range 2 {           // The second read reuses the memory of the first; see recyclePages.
			if err := evictTopic(*dir, topic); err != nil {
				return err
			}
			if r, err = benchRow(append([]string{"consume"}, args...)...); err != nil {
				return err
			}
		}
		return nil
	})
	return r, err
}

// measureFanOut measures the broker's whole cost for each GB that is produced while several consumers follow it.
func measureFanOut(b *broker, l load) (r row, err error) {
	err = b.withTopic(l, func(_ string, args []string) error {
		before, beforeErr := processes{b.PID()}.cpu()
		var consumers sync.WaitGroup
		var read [consumerGroups]row
		var errs [consumerGroups]error
		for i := range consumerGroups {
			consumers.Go(func() { read[i], errs[i] = benchRow(append([]string{"consume"}, args...)...) })
		}
		r, err = benchRow(append([]string{"produce"}, args...)...)
		consumers.Wait()
		after, afterErr := processes{b.PID()}.cpu()
		r.BrokerCPU = (after - before).Seconds() / (r.MBps * r.Seconds / 1e3)
		for i := range read {
			if errs[i] == nil && read[i].Records < r.Records*99/100 {
				errs[i] = fmt.Errorf("a consumer stopped after %d of %d records", read[i].Records, r.Records)
			}
		}
		return errors.Join(beforeErr, err, afterErr, errors.Join(errs[:]...))
	})
	return r, err
}
