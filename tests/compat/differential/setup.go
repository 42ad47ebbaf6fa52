package differential

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// producer gets an idempotent producer ID. Kafka returns errors until the controller has allocated it a block of
// IDs.
func (r *runner) producer(name string) error {
	id, _, err := r.initProducer(nil)
	if err != nil {
		return err
	}
	r.scope[name] = id
	r.names.id("producer", strconv.FormatInt(id, 10))
	return nil
}

// initProducer retries InitProducerId until the coordinator, if one is needed, is available.
func (r *runner) initProducer(transactional *string) (id int64, epoch int16, err error) {
	var code wire.ErrorCode
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		req := wire.NewInitProducerIDRequest()
		req.TransactionalID = transactional
		req.TransactionTimeoutMs = 900_000 // the maximum, so that open transactions stay open
		resp, err := request[*wire.InitProducerIDResponse](r, req)
		if err != nil {
			return 0, 0, err
		}
		switch code = wire.ErrorCode(resp.ErrorCode); code {
		case wire.None:
			return resp.ProducerID, resp.ProducerEpoch, nil
		case wire.CoordinatorLoadInProgress, wire.ConcurrentTransactions:
		case wire.CoordinatorNotAvailable, wire.NotCoordinator:
			find := wire.NewFindCoordinatorRequest()
			find.KeyType, find.CoordinatorKeys = 1, []string{*transactional}
			if _, err := request[*wire.FindCoordinatorResponse](r, find); err != nil {
				return 0, 0, err
			}
		default:
			return 0, 0, code
		}
	}
	return 0, 0, fmt.Errorf("no producer ids: %w", code)
}

// transaction begins a transaction on some partitions with a new producer, and saves its ID and epoch.
func (r *runner) transaction(s *step) error {
	if len(s.args) < 3 {
		return errors.New("transaction wants NAME TOPIC PARTITION …")
	}
	name, topic := s.args[0], s.args[1]
	id, epoch, err := r.initProducer(&name)
	if err != nil {
		return err
	}
	r.scope[name], r.scope[name+".epoch"] = id, int64(epoch)
	req := wire.NewAddPartitionsToTxnRequest()
	req.V3AndBelowTransactionalID, req.V3AndBelowProducerID, req.V3AndBelowProducerEpoch = name, id, epoch
	t := wire.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{Name: topic}
	for _, p := range s.args[2:] {
		n, err := strconv.ParseInt(p, 10, 32)
		if err != nil {
			return err
		}
		t.Partitions = append(t.Partitions, int32(n))
	}
	req.V3AndBelowTopics = append(req.V3AndBelowTopics, t)
	resp, err := requestVersion[*wire.AddPartitionsToTxnResponse](r, req, 3)
	if err != nil {
		return err
	}
	for _, p := range resp.ResultsByTopicV3AndBelow[0].ResultsByPartition {
		if err := wireError(p.PartitionErrorCode); err != nil {
			return err
		}
	}
	return nil
}

// coordinator waits until a group or transaction coordinator has loaded.
func (r *runner) coordinator(s *step) error {
	if len(s.args) != 2 || s.args[0] != "group" && s.args[0] != "transaction" {
		return errors.New("coordinator wants group or transaction, and a KEY")
	}
	if s.args[0] == "transaction" {
		_, _, err := r.initProducer(&s.args[1])
		return err
	}
	code := wire.CoordinatorNotAvailable
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		find := wire.NewFindCoordinatorRequest()
		find.CoordinatorKeys = s.args[1:]
		if _, err := request[*wire.FindCoordinatorResponse](r, find); err != nil {
			return err
		}
		describe := wire.NewDescribeGroupsRequest()
		describe.Groups = s.args[1:]
		resp, err := request[*wire.DescribeGroupsResponse](r, describe)
		if err != nil {
			return err
		}
		code = wire.ErrorCode(resp.Groups[0].ErrorCode)
		if code == wire.None || code == wire.GroupIDNotFound {
			return nil
		}
	}
	return fmt.Errorf("no coordinator: %w", code)
}

// ended waits until all partitions of a transaction have its marker.
func (r *runner) ended(id string) error {
	state := ""
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		req := wire.NewDescribeTransactionsRequest()
		req.TransactionalIDs = []string{id}
		resp, err := request[*wire.DescribeTransactionsResponse](r, req)
		if err != nil {
			return err
		}
		if state = resp.TransactionStates[0].TransactionState; strings.HasPrefix(state, "Complete") {
			return nil
		}
	}
	return fmt.Errorf("the transaction of %s is %q", id, state)
}

// awaitOffset waits until ListOffsets returns the given offset for a special timestamp, with read_committed. Markers are
// written after the EndTxn response, and segments are evicted in the background.
func (r *runner) awaitOffset(s *step, timestamp int64) error {
	if len(s.args) != 3 {
		return errors.New(s.verb + " wants TOPIC PARTITION OFFSET")
	}
	partition, err := strconv.ParseInt(s.args[1], 10, 32)
	if err != nil {
		return err
	}
	offset := int64(-2)
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		req := wire.NewListOffsetsRequest()
		req.ReplicaID, req.IsolationLevel = -1, 1
		req.Topics = []wire.ListOffsetsRequestListOffsetsTopic{{Name: s.args[0], Partitions: []wire.ListOffsetsRequestListOffsetsPartition{
			{PartitionIndex: int32(partition), CurrentLeaderEpoch: -1, Timestamp: timestamp},
		}}}
		resp, err := request[*wire.ListOffsetsResponse](r, req)
		if err != nil {
			return err
		}
		if offset = resp.Topics[0].Partitions[0].Offset; strconv.FormatInt(offset, 10) == s.args[2] {
			return nil
		}
	}
	return fmt.Errorf("%s-%s is %s up to %d, not %s", s.args[0], s.args[1], s.verb, offset, s.args[2])
}

// moved waits until a partition is in the given data directory and has no future replica. The directory is relative
// to the broker's.
func (r *runner) moved(s *step) error {
	if len(s.args) != 3 {
		return errors.New("moved wants TOPIC PARTITION DIR")
	}
	var where []string
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		all := wire.NewDescribeLogDirsRequest()
		all.Topics = nil
		resp, err := request[*wire.DescribeLogDirsResponse](r, all)
		if err != nil {
			return err
		}
		where = where[:0]
		for _, d := range resp.Results {
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					if t.Name == s.args[0] && strconv.Itoa(int(p.PartitionIndex)) == s.args[1] {
						where = append(where, filepath.Base(d.LogDir))
					}
				}
			}
		}
		if len(where) == 1 && where[0] == s.args[2] {
			return nil
		}
	}
	return fmt.Errorf("%s-%s is in %v, not in %s", s.args[0], s.args[1], where, s.args[2])
}

// offline waits until Metadata tells that a partition has no leader and no in-sync replica.
func (r *runner) offline(s *step) error {
	if len(s.args) != 2 {
		return errors.New("offline wants TOPIC PARTITION")
	}
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		t, err := r.describe(s.args[0])
		if err != nil {
			return err
		}
		for _, p := range t.Partitions {
			if strconv.Itoa(int(p.PartitionIndex)) == s.args[1] && p.LeaderID < 0 && len(p.IsrNodes) == 0 {
				return nil
			}
		}
	}
	return fmt.Errorf("%s-%s still has a leader", s.args[0], s.args[1])
}
