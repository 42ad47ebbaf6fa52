package differential

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// shareCoordinator waits until a share coordinator with one partition has loaded.
func (r *runner) shareCoordinator() error {
	code := wire.CoordinatorNotAvailable
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		find := &wire.FindCoordinatorRequest{KeyType: 2, CoordinatorKeys: []string{"any:" + model.UUID{1}.String() + ":0"}}
		found, err := request[*wire.FindCoordinatorResponse](r, find)
		if err != nil {
			return err
		}
		if found.Coordinators[0].ErrorCode != 0 {
			continue
		}
		req := &wire.ReadShareGroupStateSummaryRequest{GroupID: "any"}
		wire.Extend(&wire.Extend(&req.Topics).Partitions)
		resp, err := request[*wire.ReadShareGroupStateSummaryResponse](r, req)
		if err != nil {
			return err
		}
		if code = wire.ErrorCode(resp.Results[0].Partitions[0].ErrorCode); code == wire.UnknownTopicOrPartition {
			return nil
		}
	}
	return fmt.Errorf("no share coordinator: %w", code)
}

// shareRecords notes the records that partition 0 of __share_group_state has gained since the last such step.
func (r *runner) shareRecords(s *step) error {
	req := wire.NewFetchRequest()
	t := wire.Extend(&req.Topics)
	p := wire.Extend(&t.Partitions)
	t.Topic, p.FetchOffset, p.PartitionMaxBytes = "__share_group_state", r.nextShareRecord, 1<<20
	const lastVersionWithNames = 12
	resp, err := requestVersion[*wire.FetchResponse](r, req, lastVersionWithNames)
	if err != nil {
		return err
	}
	list, got := []any{}, resp.Responses[0].Partitions[0]
	for data := got.Records; len(data) > 0; {
		var batch record.Batch
		if batch, data, err = record.Next(data); err != nil {
			return err
		}
		r.nextShareRecord = int64(batch.End())
		for x, err := range batch.Records(math.MaxInt32) {
			if err != nil {
				return err
			}
			decoded, err := r.decodeShareRecord(x)
			if err != nil {
				return err
			}
			list = append(list, decoded)
		}
	}
	r.outcomes = append(r.outcomes, outcome{s.label(), 0, map[string]any{"Records": list}})
	return wireError(got.ErrorCode)
}

func (r *runner) decodeShareRecord(x record.Record) (map[string]any, error) {
	key, err := wire.ReadCoordinatorKey(x.Key, wire.NewShareKey)
	if err != nil {
		return nil, err
	}
	out := map[string]any{"Type": float64(key.CoordinatorRecordType()), "Key": r.names.tree(key)}
	if x.Value == nil {
		return out, nil
	}
	value := wire.NewShareValue(key.CoordinatorRecordType())
	version, err := wire.ReadCoordinatorValue(x.Value, value)
	out["Version"], out["Value"] = float64(version), r.names.tree(value)
	return out, err
}

// isShareMessage reports whether a field is an error message about share partitions or their state. These are not
// compared: clients act on the code, and Kafka's messages are often absent or name its own data structures.
func isShareMessage(message, field string) bool {
	return strings.HasSuffix(field, "ErrorMessage") &&
		(strings.HasPrefix(message, "ShareFetch") || strings.HasPrefix(message, "ShareAcknowledge") || strings.Contains(message, "ShareGroupState"))
}

// dropUnacquiredBatches removes the batches of a ShareFetch partition that have no acquired offset.
func dropUnacquiredBatches(p map[string]any) {
	keep(p, "Records", func(b map[string]any) (acquired bool) {
		each(p, "AcquiredRecords", func(a map[string]any) {
			first, _ := a["FirstOffset"].(float64) // an absent field means zero
			last, _ := a["LastOffset"].(float64)
			acquired = acquired || first <= b["LastOffset"].(float64) && b["BaseOffset"].(float64) <= last
		})
		return acquired
	})
}
