package quota

// Limits holds the quotas of one kind by user and client ID. It is immutable once in use. The zero value has no
// quotas.
type Limits struct {
	bounds map[Entity]float64
	levels [levels]bool // Whether bounds has any entity of that level.
}

// NewLimits returns the limits of some entities.
func NewLimits(bounds map[Entity]float64) Limits {
	l := Limits{bounds: bounds}
	for e := range bounds {
		for i := range l.levels {
			l.levels[i] = l.levels[i] || ofLevel(i, e)
		}
	}
	return l
}

// None reports whether no quota is set.
func (l *Limits) None() bool { return len(l.bounds) == 0 }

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
		if !l.levels[i] {
			continue
		}
		e := atLevel(i, user, client)
		if !e.Client.Absent() && client == "" {
			continue
		}
		if bound, ok = l.bounds[e]; !ok {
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
