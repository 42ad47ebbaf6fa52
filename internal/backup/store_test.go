package backup

import (
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Neither newer backups nor the deletion of a topic remove what an earlier owner of the store has written.
func TestBackupsOfEarlierGenerationsAreKept(t *testing.T) {
	ctx, store, id := t.Context(), objstore.NewDirectory(vfs.NewMem(), "/bucket"), LogID{Topic: model.UUID{1}}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	backUp := func(generation int64) (newest []string) {
		listing := Listing{Store: store, Series: id.Series()}
		for offset := range model.Offset(2 * keep) {
			check(listing.Refresh(ctx))
			check(listing.Put(ctx, Position{Generation: generation, Metadata: offset}, example(), nil))
			newest = append(newest, listing.Last())
		}
		return newest[keep:]
	}
	expect := func(want []string) {
		t.Helper()
		if got, err := listBackups(ctx, store, root, ""); err != nil || !slices.Equal(got, want) {
			t.Errorf("the store has %q (%v), want %q", got, err, want)
		}
	}
	first, second := backUp(1), backUp(2)
	expect(slices.Concat(first, second))

	keys, err := ChunkStore{Store: store, Cluster: "restored"}.TopicKeys(ctx, id.Topic, 2)
	check(err)
	for _, key := range keys {
		check(store.Delete(ctx, key))
	}
	expect(first)
}
