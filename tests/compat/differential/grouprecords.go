package differential

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// groupRecords notes the records that partition 0 of __consumer_offsets has gained since the last such step.
func (r *runner) groupRecords(s *step) error {
	list := []any{}
	for {
		data, err := r.fetchOffsetsTopic()
		if err != nil {
			return err
		}
		before := r.nextGroupRecord
		if list, err = r.appendGroupRecords(list, data); err != nil {
			return err
		}
		if r.nextGroupRecord == before {
			break
		}
	}
	sortMemberRuns(list)
	r.outcomes = append(r.outcomes, outcome{s.label(), 0, map[string]any{"Records": list}})
	return nil
}

func (r *runner) fetchOffsetsTopic() ([]byte, error) {
	req := wire.NewFetchRequest()
	t := wire.Extend(&req.Topics)
	p := wire.Extend(&t.Partitions)
	t.Topic, p.FetchOffset, p.PartitionMaxBytes = "__consumer_offsets", r.nextGroupRecord, 1<<20
	const lastVersionWithNames = 12
	resp, err := requestVersion[*wire.FetchResponse](r, req, lastVersionWithNames)
	if err != nil {
		return nil, err
	}
	got := resp.Responses[0].Partitions[0]
	if got.ErrorCode != 0 {
		return nil, wire.ErrorCode(got.ErrorCode)
	}
	return got.Records, nil
}

func (r *runner) appendGroupRecords(list []any, data []byte) ([]any, error) {
	for len(data) > 0 {
		batch, rest, err := record.Next(data)
		if err != nil {
			break // Kafka truncates the last batch.
		}
		data, r.nextGroupRecord = rest, int64(batch.LastOffset())+1
		if batch.IsControl() {
			continue
		}
		for x, err := range batch.Records(math.MaxInt32) {
			if err != nil {
				return nil, err
			}
			decoded, err := r.decodeGroupRecord(x)
			if err != nil {
				return nil, err
			}
			list = append(list, decoded)
		}
	}
	return list, nil
}

func (r *runner) decodeGroupRecord(x record.Record) (map[string]any, error) {
	key, err := wire.ReadCoordinatorKey(x.Key, wire.NewGroupKey)
	if err != nil {
		return nil, err
	}
	out := map[string]any{"Type": strings.TrimSuffix(reflect.TypeOf(key).Elem().Name(), "RecordKey"), "Key": r.names.tree(key)}
	if x.Value == nil {
		return out, nil
	}
	value := wire.NewGroupValue(key.CoordinatorRecordType())
	version, err := wire.ReadCoordinatorValue(x.Value, value)
	out["Version"], out["Value"] = float64(version), r.names.tree(value)
	return out, err
}

// sortMemberRuns sorts consecutive target assignments, which Kafka writes in the order of a hash table.
func sortMemberRuns(list []any) {
	isTarget := func(x any) bool {
		return strings.HasSuffix(x.(map[string]any)["Type"].(string), "TargetAssignmentMember")
	}
	for i := 0; i < len(list); i++ {
		first := i
		for i < len(list) && isTarget(list[i]) {
			i++
		}
		slices.SortStableFunc(list[first:i], func(a, b any) int {
			return strings.Compare(sortKey(a.(map[string]any)["Key"]), sortKey(b.(map[string]any)["Key"]))
		})
	}
}

// initialized waits until a share group has a number of initialized partitions.
func (r *runner) initialized(s *step) error {
	if len(s.args) != 2 {
		return errors.New("initialized wants GROUP and PARTITIONS")
	}
	n := 0
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		req := &wire.DescribeShareGroupOffsetsRequest{Groups: []wire.DescribeShareGroupOffsetsRequestGroup{{GroupID: s.args[0]}}}
		resp, err := request[*wire.DescribeShareGroupOffsetsResponse](r, req)
		if err != nil {
			return err
		}
		if code := wire.ErrorCode(resp.Groups[0].ErrorCode); code == wire.UnknownServerError {
			return code
		}
		n = 0
		for _, t := range resp.Groups[0].Topics {
			n += len(t.Partitions)
		}
		if strconv.Itoa(n) == s.args[1] {
			return nil
		}
	}
	return fmt.Errorf("the group has %d partitions", n)
}
