package console

import (
	"cmp"
	"fmt"
	"math"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/model"
)

// deleteRecords deletes the records of one partition or of all, below an offset or up to the high watermark.
func (r *request) deleteRecords() error {
	t, err := r.topic()
	if err != nil {
		return err
	}
	index, err1 := r.number("partition", -1, int64(len(t.Partitions)-1))
	offset, err2 := r.number("before", -1, math.MaxInt64)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	partitions, what, where := partitionsOf(t.Topic), "all records", phrase.Count(len(t.Partitions), "partition")
	if index >= 0 {
		partitions, where = partitions[index:index+1], fmt.Sprint("partition ", index)
	}
	if offset >= 0 {
		what = fmt.Sprint("the records before offset ", offset)
		// Otherwise the request would fail for the shorter partitions, and still delete from the others.
		ends, err := r.reader().ListOffsets(r.ctx, admin.OffsetQuery{Timestamp: admin.LatestTimestamp}, partitions...)
		if err != nil {
			return err
		}
		for _, p := range partitions {
			if int64(ends[p]) < offset {
				return badInput("%s ends at offset %d", p, ends[p])
			}
		}
	}
	effects := []string{fmt.Sprintf("This deletes %s of %s, and cannot be undone.", what, where)}
	question := confirmation{Title: "Delete records of " + t.Name + "?", Button: "Delete records", Effects: effects, Phrase: t.Name}
	return r.confirm(question, func() error {
		before := map[model.Partition]model.Offset{}
		for _, p := range partitions {
			before[p] = model.Offset(offset)
		}
		if _, err := r.writer().DeleteRecords(r.ctx, before); err != nil {
			return err
		}
		return r.done(topicURL(t.Name, "partitions"), "deleted")
	})
}
