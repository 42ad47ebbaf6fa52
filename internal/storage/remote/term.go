package remote

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
)

// A cluster id does not identify a cluster: operators fix it in their configuration, and copy it with the disks. The owner
// therefore keeps beginning new terms. It commits each to its metadata before it writes it to the store, so it always knows
// the store's latest term. Another cluster with the same id does not, and neither does a copy that predates that term. If
// two of them begin a term at once, the greater one is the latest for both, so no conditional write is needed.

// Term is a period of ownership: a number, a hyphen and a random token. Later terms compare as greater strings.
type Term string

// NewTerm returns a term that follows another, which may be empty.
func NewTerm(after Term) Term { return releaseAfter(after) + Term(rand.Text()) }

// releaseAfter returns a term without a token, which no cluster holds. It sorts below the other terms of its number.
func releaseAfter(t Term) Term {
	number, _, _ := strings.Cut(string(t), "-")
	n, _ := strconv.ParseInt(number, 10, 64) // The empty term has the number 0.
	return Term(fmt.Sprintf("%010d-", n+1))
}

// Term returns the latest term. It is empty before the first, and if only releases without terms have used the store.
func (o Ownership) Term() Term {
	if len(o.terms) == 0 {
		return ""
	}
	return o.terms[len(o.terms)-1]
}

// HasTerm reports whether the store holds the object of a term. That term is the latest again if the later ones are lost.
func (o Ownership) HasTerm(t Term) bool { return slices.Contains(o.terms, t) }

// IsHeld reports whether a cluster holds the latest term.
func (o Ownership) IsHeld() bool { return o.Term() != "" && !strings.HasSuffix(string(o.Term()), "-") }

// CheckTerm fails with ErrOtherOwner if the latest term is held and is not among those that a cluster has committed.
func (o Ownership) CheckTerm(known []string) error {
	if o.IsHeld() && !slices.Contains(known, string(o.Term())) {
		return fmt.Errorf("%w: it has the same cluster id, so one of the two is a copy, was rolled back or was formatted again; "+
			"see docs/operating/tiered-storage.md", ErrOtherOwner)
	}
	return nil
}

// Begin writes a term, and deletes those before the latest in o. That one stays, because a concurrent listing could
// otherwise miss both it and the new one.
func (o Ownership) Begin(ctx context.Context, store objstore.Store, t Term) error {
	if err := store.Put(ctx, o.Owner.key(termKind+string(t)), objstore.Bytes(nil)); err != nil {
		return err
	}
	for _, old := range o.terms[:max(0, len(o.terms)-1)] {
		if err := store.Delete(ctx, o.Owner.key(termKind+string(old))); err != nil {
			return err
		}
	}
	return nil
}

// Release ends the terms up to last, after which any cluster with the owner's id may begin one.
func (o Ownership) Release(ctx context.Context, store objstore.Store, last Term) error {
	return o.Begin(ctx, store, releaseAfter(last))
}
