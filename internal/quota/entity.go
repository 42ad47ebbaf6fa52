package quota

import (
	"cmp"
	"strings"
)

// Kind is what a quota limits.
type Kind int8

// The kinds, in the order of [Kinds].
const (
	Produce    Kind = iota // Bytes per second written.
	Fetch                  // Bytes per second read.
	Request                // Percent of one core's time.
	Mutation               // Partitions created or deleted per second.
	Connection             // Connections per second opened from an address.
)

// Kinds is how many kinds there are.
const Kinds = 5

// Key returns Kafka's name of the quota, such as producer_byte_rate.
func (k Kind) Key() string {
	return [Kinds]string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"}[k]
}

// KindOf finds the kind of a key.
func KindOf(key string) (Kind, bool) {
	for k := range Kind(Kinds) {
		if k.Key() == key {
			return k, true
		}
	}
	return 0, false
}

// Entity is a quota entity: a user, a client ID, both, or an IP address.
type Entity struct{ User, Client, IP Part }

// Part is one component of an entity: the user, the client ID or the IP address. The zero Part is absent.
type Part struct {
	kind int8
	name string
}

const (
	absent int8 = iota
	defaultPart
	named
)

// Default returns Kafka's default entity, which applies to names without their own quota.
func Default() Part { return Part{kind: defaultPart} }

// Named is the part for one user, client id or address.
func Named(name string) Part { return Part{named, name} }

// Absent reports whether the entity omits this component.
func (p Part) Absent() bool { return p.kind == absent }

// Name returns the name, or false for an absent or default component.
func (p Part) Name() (string, bool) { return p.name, p.kind == named }

// clone returns a deep copy of p.
func (p Part) clone() Part { return Part{p.kind, strings.Clone(p.name)} }

// Clone returns a deep copy of e.
func (e Entity) Clone() Entity { return Entity{e.User.clone(), e.Client.clone(), e.IP.clone()} }

// Compare orders entities by user, client ID and address. In each, absent sorts first, then the default, then
// names.
func (e Entity) Compare(o Entity) int {
	if c := e.User.compare(o.User); c != 0 {
		return c
	}
	if c := e.Client.compare(o.Client); c != 0 {
		return c
	}
	return e.IP.compare(o.IP)
}

func (p Part) compare(o Part) int {
	return cmp.Or(cmp.Compare(p.kind, o.kind), strings.Compare(p.name, o.name))
}
