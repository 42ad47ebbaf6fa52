package interbroker

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// encodedLoan returns the loan of an image that ends at offset 7 and has one topic.
func encodedLoan(t testing.TB, known model.Offset) []byte {
	image, err := metadata.FromSnapshot(7, []metadata.Record{{Message: &wire.TopicRecord{Name: "orders", TopicID: model.TopicID{1}}}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := (&loan{image: image, controller: model.NoNode}).encode(known)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestLoanCarriesOnlyANewerImage(t *testing.T) {
	first, err := decodeLoan(encodedLoan(t, 0), metadata.Empty())
	if err != nil || first.controller != model.NoNode || first.image.End() != 7 || first.image.Topic("orders") == nil {
		t.Fatalf("got %+v, %v", first, err)
	}
	unchanged := encodedLoan(t, 7)
	if second, err := decodeLoan(unchanged, first.image); err != nil || second.image != first.image || len(unchanged) != loanHeaderBytes {
		t.Errorf("got %+v, %v from %d bytes", second, err, len(unchanged))
	}
}

func FuzzDecodeLoan(f *testing.F) {
	whole := encodedLoan(f, 0)
	for n := range len(whole) + 1 {
		f.Add(whole[:n])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := decodeLoan(b, metadata.Empty()); err == nil && l.image.End() < metadata.Empty().End() {
			t.Errorf("the image went back to offset %d", l.image.End())
		}
	})
}
