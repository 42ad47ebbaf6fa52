package remote

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
)

// A store belongs to the cluster that has the owner object with the highest generation. Some S3 servers ignore
// conditional writes, so a cluster takes a generation in two steps: it writes a claim, and then lists the claims. Of two
// clusters that do so at once, at least one sees the other's claim and gives up. The winner's claim is never deleted.

// ownersPrefix is outside the versioned layout, so that every release finds the owner.
const ownersPrefix = "owners/"

// IsOwnerKey reports whether a key or prefix belongs to the objects that record the store's owner.
func IsOwnerKey(key string) bool { return strings.HasPrefix(key, ownersPrefix) }

// Errors of the store's ownership.
var (
	// ErrNoOwner means that no cluster has claimed the store.
	ErrNoOwner = errors.New("remote: no cluster owns this location")
	// ErrOtherOwner means that another cluster owns the store, or is claiming it.
	ErrOtherOwner = errors.New("remote: another cluster owns this location")
)

// Owner is the cluster that may write to a store.
type Owner struct {
	ClusterID string
	// Generation is 1 for the first owner, and rises with each takeover.
	Generation int64
}

func (o Owner) key(kind string) string {
	return fmt.Sprintf("%s%010d.%s.%s", ownersPrefix, o.Generation, strings.ReplaceAll(url.QueryEscape(o.ClusterID), ".", "%2E"), kind)
}

const (
	ownerKind = "owner"
	claimKind = "claim-"
	termKind  = "term-"
)

// Ownership is a listing of who owns a store.
type Ownership struct {
	// Owner is zero if there is none.
	Owner  Owner
	owners map[int64]string // The cluster ids, by generation.
	claims map[string]Owner // By key.
	terms  []Term           // Those of Owner, the oldest first.
}

func listOwnership(ctx context.Context, store objstore.Store, after string) (Ownership, error) {
	objects, err := objstore.ListAll(ctx, store, ownersPrefix, after)
	owner, owners, claims, terms := Owner{}, map[int64]string{}, map[string]Owner{}, map[Owner][]Term{}
	for _, object := range objects {
		fields := strings.Split(strings.TrimPrefix(object.Key, ownersPrefix), ".")
		if len(fields) != 3 {
			continue
		}
		generation, numberErr := strconv.ParseInt(fields[0], 10, 64)
		cluster, escapeErr := url.QueryUnescape(fields[1])
		switch o := (Owner{cluster, generation}); {
		case numberErr != nil || escapeErr != nil:
		case fields[2] == ownerKind && generation > owner.Generation:
			owner, owners[generation] = o, cluster
		case strings.HasPrefix(fields[2], claimKind):
			claims[object.Key] = o
		case strings.HasPrefix(fields[2], termKind):
			terms[o] = append(terms[o], Term(strings.TrimPrefix(fields[2], termKind)))
			if generation > owner.Generation { // Only an owner writes terms, so they stand in for a deleted owner object.
				owner, owners[generation] = o, cluster
			}
		}
	}
	return Ownership{owner, owners, claims, terms[owner]}, err
}

// CurrentOwner returns the store's owner. It fails with ErrNoOwner.
func CurrentOwner(ctx context.Context, store objstore.Store) (Owner, error) {
	o, err := listOwnership(ctx, store, "")
	if err == nil && o.Owner.Generation == 0 {
		err = ErrNoOwner
	}
	return o.Owner, err
}

// CheckOwner returns nil if the store's owner has a cluster id. It fails with ErrNoOwner or ErrOtherOwner.
func CheckOwner(ctx context.Context, store objstore.Store, clusterID string) error {
	_, err := new(OwnerWatch).OwnershipOf(ctx, store, clusterID)
	return err
}

// OwnerWatch lists the owner of one store repeatedly. In a versioned bucket, every past term has left a delete marker that a
// listing has to pass, so each listing begins at the terms that the previous one found. Later terms and generations sort
// after them. The zero value is ready, and safe for concurrent use.
type OwnerWatch struct{ last atomic.Pointer[Ownership] }

func (w *OwnerWatch) list(ctx context.Context, store objstore.Store) (Ownership, error) {
	last := w.last.Load()
	if last == nil || len(last.terms) == 0 {
		return listOwnership(ctx, store, "")
	}
	oldest, _, _ := strings.Cut(string(last.terms[0]), "-")
	o, err := listOwnership(ctx, store, last.Owner.key(termKind+oldest))
	if err == nil && len(o.terms) == 0 { // An operator may have deleted the terms.
		return listOwnership(ctx, store, "")
	}
	return o, err
}

// OwnershipOf is like [CheckOwner], and also returns the listing, in which the caller can check the term.
func (w *OwnerWatch) OwnershipOf(ctx context.Context, store objstore.Store, clusterID string) (Ownership, error) {
	o, err := w.list(ctx, store)
	if err == nil {
		w.last.Store(&o)
	}
	switch {
	case err != nil:
	case o.Owner.Generation == 0:
		err = ErrNoOwner
	case o.Owner.ClusterID != clusterID:
		err = fmt.Errorf("%w: its cluster id is %s", ErrOtherOwner, o.Owner.ClusterID)
	}
	return o, err
}

// Claim makes a cluster the owner of a store that has none. It fails with ErrOtherOwner.
func Claim(ctx context.Context, store objstore.Store, clusterID string) error {
	if err := CheckOwner(ctx, store, clusterID); !errors.Is(err, ErrNoOwner) {
		return err
	}
	return acquire(ctx, store, Owner{clusterID, 1})
}

// TakeOver makes a cluster the owner of a store in place of previous, which the caller got from [CurrentOwner]. The
// previous owner stops writing when it next checks. It may be repeated after an error, and fails with ErrOtherOwner if
// a third cluster was faster.
func TakeOver(ctx context.Context, store objstore.Store, previous Owner, clusterID string) error {
	return acquire(ctx, store, Owner{clusterID, previous.Generation + 1})
}

func acquire(ctx context.Context, store objstore.Store, want Owner) error {
	// Each attempt has its own claim, so that withdrawing it does not affect another node of the same cluster.
	claim := want.key(claimKind + rand.Text())
	if err := store.Put(ctx, claim, objstore.Bytes(nil)); err != nil {
		return err
	}
	o, err := listOwnership(ctx, store, "")
	if err != nil || o.Owner == want {
		return err
	}
	var rival error
	for key, c := range o.claims {
		if c.Generation == want.Generation && c != want {
			rival = fmt.Errorf("%w: cluster %s has claimed it; if that cluster no longer exists, delete %s", ErrOtherOwner, c.ClusterID, key)
		}
	}
	if o.Owner.Generation >= want.Generation {
		rival = fmt.Errorf("%w: its cluster id is %s", ErrOtherOwner, o.Owner.ClusterID)
	}
	if rival != nil {
		return errors.Join(rival, store.Delete(ctx, claim))
	}
	return store.Put(ctx, want.key(ownerKind), objstore.Bytes(nil))
}
