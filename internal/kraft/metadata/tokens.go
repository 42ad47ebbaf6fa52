package metadata

import (
	"github.com/barnabas-log/barnabas/wire"
)

// Tokens calls each for every delegation token until it returns false.
func (i *Image) Tokens(each func(*wire.DelegationTokenRecord) bool) {
	for r := range i.retained.all {
		if t, ok := r.Message.(*wire.DelegationTokenRecord); ok && !each(t) {
			return
		}
	}
}

// Token returns the delegation token of an id, or nil.
func (i *Image) Token(id string) *wire.DelegationTokenRecord {
	t, _ := i.retained.get(tokenKey(id)).(*wire.DelegationTokenRecord)
	return t
}
