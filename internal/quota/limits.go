package quota

// Limits holds the quotas of one kind by user and client ID. It is immutable once in use: change a [Limits.Clone]. The
// zero value has no quotas.
type Limits struct {
	bounds boundTree     // Nil until the first Set.
	levels [levels]int32 // The number of entities of each level in bounds.
}

// NewLimits returns the limits of some entities.
func NewLimits(bounds map[Entity]float64) Limits {
	var l Limits
	for e, v := range bounds {
		l.Set(e, v)
	}
	return l
}

// Clone returns limits that can be changed without affecting l. It takes constant time, because the two share whatever
// has not changed. The original must not be changed afterwards.
func (l *Limits) Clone() Limits {
	c := *l
	if c.bounds != nil {
		c.bounds = c.bounds.clone()
	}
	return c
}

// Set sets the quota of an entity.
func (l *Limits) Set(e Entity, bound float64) {
	if l.bounds == nil {
		l.bounds = newBoundTree()
	}
	if isNew := l.bounds.set(e, bound); isNew {
		l.count(e, 1)
	}
}

// Delete removes the quota of an entity, if it has one.
func (l *Limits) Delete(e Entity) {
	if l.bounds != nil && l.bounds.delete(e) {
		l.count(e, -1)
	}
}

func (l *Limits) count(e Entity, change int32) {
	for i := range l.levels {
		if ofLevel(i, e) {
			l.levels[i] += change
		}
	}
}

// None reports whether no quota is set.
func (l *Limits) None() bool { return l.bounds == nil || l.bounds.len() == 0 }

// AddressEntity returns the entity under which [Addresses] holds the quota of an IP entity. It returns false for a host
// name, and for an address that has another spelling than connections report.
func AddressEntity(ip Part) (Entity, bool) {
	if name, isNamed := ip.Name(); isNamed {
		if a, ok := ParseAddress(name); !ok || a.Unmap().WithZone("").String() != name {
			return Entity{}, false
		}
	}
	return Entity{Client: ip}, true
}

// levels is the number of entity levels, from most to least specific. The first level with a quota for a client
// applies (KIP-55).
const levels = 8

// atLevel returns the entity that a client belongs to at level i.
func atLevel(i int, user, client string) Entity {
	switch i {
	case 0:
		return Entity{User: Named(user), Client: Named(client)}
	case 1:
		return Entity{User: Named(user), Client: Default()}
	case 2:
		return Entity{User: Named(user)}
	case 3:
		return Entity{User: Default(), Client: Named(client)}
	case 4:
		return Entity{User: Default(), Client: Default()}
	case 5:
		return Entity{User: Default()}
	case 6:
		return Entity{Client: Named(client)}
	}
	return Entity{Client: Default()}
}

func ofLevel(i int, e Entity) bool {
	o := atLevel(i, "", "")
	return o.User.kind == e.User.kind && o.Client.kind == e.Client.kind
}

// account identifies the clients that share a quota. A default quota is tracked separately for each name.
type account struct{ user, client string }

// find returns a client's quota and the account it is charged to, or false if no quota applies. Only user quotas
// apply to an empty client ID.
func (l *Limits) find(user, client string) (bound float64, a account, ok bool) {
	for i := range levels {
		if l.levels[i] == 0 {
			continue
		}
		e := atLevel(i, user, client)
		if !e.Client.Absent() && client == "" {
			continue
		}
		if bound, ok = l.bounds.get(e); !ok {
			continue
		}
		if !e.User.Absent() {
			a.user = user
		}
		if !e.Client.Absent() {
			a.client = client
		}
		return bound, a, true
	}
	return 0, a, false
}
