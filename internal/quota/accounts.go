package quota

import (
	"container/list"
	"strings"
)

// maxAccounts limits the tracked clients, which are evicted least recently used first. A client that keeps changing
// its name gets a fresh account regardless, so the limit only bounds memory: about 5 MB per quota type.
const maxAccounts = 10_000

// idleMillis is how long an unused account is kept. It matches Kafka's sensor expiry time.
const idleMillis = 3_600_000

// accounts holds the state of each tracked client, most recently used first.
type accounts[T any] struct {
	byName map[account]*list.Element
	order  list.List
}

type entry[T any] struct {
	account account
	last    int64
	state   T
}

// get returns the state of an account, creating it if needed.
func (a *accounts[T]) get(who account, now int64) *T {
	a.expire(now)
	if e, ok := a.byName[who]; ok {
		x := e.Value.(*entry[T])
		x.last = now
		a.order.MoveToFront(e)
		return &x.state
	}
	if a.order.Len() >= maxAccounts {
		a.remove(a.order.Back())
	}
	if a.byName == nil {
		a.byName = map[account]*list.Element{}
	}
	who = account{strings.Clone(who.user), strings.Clone(who.client)}
	x := &entry[T]{account: who, last: now}
	a.byName[who] = a.order.PushFront(x)
	return &x.state
}

// find returns the state of an account that was seen, or nil.
func (a *accounts[T]) find(who account) *T {
	if e, ok := a.byName[who]; ok {
		return &e.Value.(*entry[T]).state
	}
	return nil
}

// expire evicts idle accounts.
func (a *accounts[T]) expire(now int64) {
	for e := a.order.Back(); e != nil && now-e.Value.(*entry[T]).last > idleMillis; e = a.order.Back() {
		a.remove(e)
	}
}

func (a *accounts[T]) remove(e *list.Element) {
	delete(a.byName, e.Value.(*entry[T]).account)
	a.order.Remove(e)
}

func (a *accounts[T]) len() int { return a.order.Len() }
