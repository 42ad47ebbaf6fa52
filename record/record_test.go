package record_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/record"
)

// Headers with the same keys as in the previous record need no allocation. Each record still owns its headers, so a
// program may change and extend them.
func TestRecordsOwnTheirHeaders(t *testing.T) {
	const n = 1000
	headers := func(i int) []record.Header {
		list := []record.Header{{Key: "traceparent", Value: fmt.Append(nil, i)}, {Key: "kind"}, {Key: fmt.Sprint("rare", i)}}
		if i%100 > 0 {
			list = list[:2]
		}
		return list
	}
	b := record.NewBuilder(record.BuilderOptions{})
	for i := range n {
		if err := b.Add(record.Record{Headers: headers(i)}); err != nil {
			t.Fatal(err)
		}
	}
	_, batch, err := b.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	all := make([]record.Record, 0, n)
	allocations := testing.AllocsPerRun(1, func() {
		all = all[:0]
		for r, err := range batch.Records(0) {
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, r)
		}
	})
	if allocations > n/10 {
		t.Errorf("%.0f allocations for %d records", allocations, n)
	}
	i := 0
	for r := range batch.Records(0) {
		if diff := cmp.Diff(headers(i), r.Headers); diff != "" {
			t.Fatalf("record %d, after the one before was changed: %s", i, diff)
		}
		r.Headers[0].Key = "changed"
		i++
	}
	for i := range n {
		if diff := cmp.Diff(headers(i), all[i].Headers); diff != "" {
			t.Fatalf("record %d, after the one before got another header: %s", i, diff)
		}
		all[i].Headers = append(all[i].Headers, record.Header{Key: "added"})
	}
}
