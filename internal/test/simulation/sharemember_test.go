package simulation

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// shareSetup adds settings that keep the share state topic small.
func shareSetup(more ...string) []string {
	return append([]string{"share.coordinator.state.topic.num.partitions=3"}, more...)
}

// withQueue runs a test on three nodes with an empty topic of one partition.
func withQueue(t *testing.T, options []string, f func(t *testing.T, c *Cluster, w *writer)) {
	t.Helper()
	withNetwork(t, func(t *testing.T, c *Cluster) {
		must(t, c.add(t, "", options), c.add(t, "10.0.0.1:9092", options), c.add(t, "10.0.0.1:9092", options))
		w := c.addPlainWriter(t, 1, nil)
		f(t, c, w)
	})
}

// firstError returns a request's error, or else the first error code in its response.
func firstError(r wire.Response, err error) error {
	if err == nil {
		r.EachError(func(e wire.ErrorCode) { err = cmp.Or(err, errorOf(int16(e))) })
	}
	return err
}

func (w *writer) succeed(at string, q wire.Request) error { return firstError(w.request(at, q)) }

// configureGroup sets group settings, given as KEY=VALUE, and gives all nodes time to apply them.
func (w *writer) configureGroup(t *testing.T, group string, settings ...string) {
	t.Helper()
	q := wire.NewIncrementalAlterConfigsRequest()
	r := wire.Extend(&q.Resources)
	r.ResourceType, r.ResourceName = int8(metadata.ResourceGroup), group
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		c := wire.Extend(&r.Configs)
		c.Name, c.Value = key, &value
	}
	must(t, w.retry(func() error { return w.succeed(w.randomBroker(), q) }))
	time.Sleep(time.Second)
}

// coordinatorOf returns the address of a key's coordinator.
func (w *writer) coordinatorOf(kind int8, key string) (string, error) {
	r, err := peers.As[*wire.FindCoordinatorResponse](w.request(w.randomBroker(), &wire.FindCoordinatorRequest{KeyType: kind, CoordinatorKeys: []string{key}}))
	if err != nil {
		return "", err
	}
	c := r.Coordinators[0]
	return net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))), errorOf(c.ErrorCode)
}

const shareCoordinator = 2

// shareState performs an operation at the share coordinator of one of the topic's partitions.
func (w *writer) shareState(api wire.Key, group string, index int, s share.State) (result share.Result, err error) {
	o := share.Operation{API: api, Key: share.Key{Group: group, Topic: w.id, Partition: int32(index)}, State: s}
	err = w.retry(func() error {
		at, err := w.coordinatorOf(shareCoordinator, o.Key.String())
		if err != nil {
			return err
		}
		r, err := w.request(at, share.Request([]share.Operation{o}))
		if err == nil {
			result = share.Results(group, r)[o.Key]
		}
		return firstError(r, err)
	})
	return result, err
}

// newQueue initializes a group's state for partition 0, as the group coordinator does when the first member joins.
func (w *writer) newQueue(t *testing.T, group string, settings ...string) {
	t.Helper()
	if len(settings) > 0 {
		w.configureGroup(t, group, settings...)
	}
	_, err := w.shareState(wire.InitializeShareGroupStateKey, group, 0, share.State{Start: -1})
	must(t, err)
}

// shareSession is a member's share session for one partition, on a connection of its own.
type shareSession struct {
	conn    *conn.Conn
	request wire.ShareFetchRequest // Its epoch is that of the next request.
	last    *wire.ShareFetchResponse
}

func (w *writer) newShareSession(at, group, member string, index int) *shareSession {
	return &shareSession{conn: conn.New(at, conn.Options{Dial: w.host.dial}), request: wire.ShareFetchRequest{
		GroupID: &group, MemberID: &member, MaxWaitMs: 500, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []wire.ShareFetchRequestFetchTopic{{TopicID: w.id, Partitions: []wire.ShareFetchRequestFetchPartition{{PartitionIndex: int32(index)}}}},
	}}
}

// join returns a share session with the leader of partition 0. It is closed with the cluster.
func (w *writer) join(t *testing.T, group, member string) *shareSession {
	t.Helper()
	var at string
	must(t, w.retry(func() (err error) { at, err = w.leader(0); return err }))
	s := w.newShareSession(at, group, member, 0)
	w.conns[fmt.Sprint(group, member, rand.Uint64())] = s.conn
	return s
}

type shareAck = wire.ShareFetchRequestAcknowledgementBatch

func acknowledge(first, last int64, types ...int8) shareAck {
	return shareAck{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
}

// fetch sends a ShareFetch, and returns what the response says about the partition.
func (s *shareSession) fetch(acks ...shareAck) (p wire.ShareFetchResponsePartitionData, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second+time.Duration(s.request.MaxWaitMs)*time.Millisecond)
	defer cancel()
	s.request.Topics[0].Partitions[0].AcknowledgementBatches = acks
	if s.last, err = peers.As[*wire.ShareFetchResponse](s.conn.Do(ctx, &s.request)); err != nil {
		return p, err
	}
	if s.request.ShareSessionEpoch++; len(s.last.Responses) > 0 {
		p = s.last.Responses[0].Partitions[0]
	}
	return p, errorOf(s.last.ErrorCode)
}

// acquire describes the outcome of a fetch: the ranges as FIRST-LASTxCOUNT, or the first error.
func (s *shareSession) acquire(acks ...shareAck) string {
	p, err := s.fetch(acks...)
	if err = cmp.Or(err, errorOf(p.AcknowledgeErrorCode), errorOf(p.ErrorCode)); err != nil {
		return err.Error()
	}
	var ranges []string
	for _, a := range p.AcquiredRecords {
		ranges = append(ranges, fmt.Sprintf("%d-%dx%d", a.FirstOffset, a.LastOffset, a.DeliveryCount))
	}
	return strings.Join(ranges, " ")
}

func (s *shareSession) expect(t *testing.T, want any, acks ...shareAck) {
	t.Helper()
	if got := s.acquire(acks...); got != fmt.Sprint(want) {
		t.Fatalf("%s of %s got %q, want %q", *s.request.MemberID, *s.request.GroupID, got, want)
	}
}

// putMany appends n batches of one record to partition 0.
func (w *writer) putMany(t *testing.T, n int) {
	t.Helper()
	for range n {
		w.put(t, "k=v")
	}
}
