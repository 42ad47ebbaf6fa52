package interbroker

import (
	"bytes"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/private"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// encodedLoan returns the loan of an image that ends at offset 7 and has one topic.
func encodedLoan(t testing.TB, known model.Offset) []byte {
	image, err := metadata.FromSnapshot(7, []metadata.Record{{Message: &wire.TopicRecord{Name: "orders", TopicID: model.TopicID{1}}}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := (&loan{image: image, controller: model.NoNode}).encode(private.Image, known)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestLoanCarriesOnlyANewerImage(t *testing.T) {
	first, err := decodeLoan(private.Image, encodedLoan(t, 0), metadata.Empty())
	if err != nil || first.controller != model.NoNode || first.image.End() != 7 || first.image.Topic("orders") == nil {
		t.Fatalf("got %+v, %v", first, err)
	}
	unchanged := encodedLoan(t, 7)
	if second, err := decodeLoan(private.Image, unchanged, first.image); err != nil || second.image != first.image || len(unchanged) != loanHeaderBytes {
		t.Errorf("got %+v, %v from %d bytes", second, err, len(unchanged))
	}
}

func TestPlacementNeitherRevealsNorReplacesSecrets(t *testing.T) {
	brokers := metadata.Resource{Type: metadata.ResourceBroker}
	imageWith := func(end model.Offset, topic, password string) *metadata.Image {
		image, err := metadata.FromSnapshot(end, []metadata.Record{
			{Message: &wire.TopicRecord{Name: topic, TopicID: model.TopicID{1}}}, {Message: metadata.ConfigRecord(brokers, "ssl.key.password", &password)},
		})
		if err != nil {
			t.Fatal(err)
		}
		return image
	}
	lent := &loan{image: imageWith(7, "new", "the lender's")}
	for _, sent := range []private.Message{private.Placement, private.Image} {
		b, err := lent.encode(sent, 0)
		if err != nil || bytes.Contains(b, []byte("the lender's")) != (sent == private.Image) {
			t.Fatalf("%q: %q, %v", sent, b, err)
		}
		got, err := decodeLoan(private.Placement, b, imageWith(3, "old", "own"))
		if err != nil || got.image.Topic("new") == nil || got.image.Topic("old") != nil || got.image.Config(brokers)["ssl.key.password"] != "own" {
			t.Errorf("%q: got %+v, %v", sent, got, err)
		}
	}
}

func FuzzDecodeLoan(f *testing.F) {
	whole := encodedLoan(f, 0)
	for n := range len(whole) + 1 {
		f.Add(whole[:n])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := decodeLoan(private.Image, b, metadata.Empty()); err == nil && l.image.End() < metadata.Empty().End() {
			t.Errorf("the image went back to offset %d", l.image.End())
		}
	})
}
