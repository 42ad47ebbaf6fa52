package metadata

import (
	"slices"

	"github.com/barnabas-log/barnabas/wire"
)

// Tokens calls each for every delegation token until it returns false.
func (i *Image) Tokens(each func(*wire.DelegationTokenRecord) bool) {
	for _, r := range i.otherRecords {
		if t, ok := r.Message.(*wire.DelegationTokenRecord); ok && !each(t) {
			return
		}
	}
}

// Token returns the delegation token of an id, or nil.
func (i *Image) Token(id string) (found *wire.DelegationTokenRecord) {
	i.Tokens(func(t *wire.DelegationTokenRecord) bool {
		if t.TokenID == id {
			found = t
		}
		return found == nil
	})
	return found
}

// removeToken drops a token that is replaced or removed.
func (b *builder) removeToken(id string) {
	if b.Token(id) == nil {
		return
	}
	b.otherRecords = slices.DeleteFunc(slices.Clone(b.otherRecords), func(r Record) bool {
		t, ok := r.Message.(*wire.DelegationTokenRecord)
		return ok && t.TokenID == id
	})
	b.ownOthers = true
}
