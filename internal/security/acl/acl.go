// Package acl decides who may do what, by Kafka's rules.
//
// A rule allows or denies a user an operation on the resources of a name, or of
// all names that begin with it. One that denies counts more than any that allow,
// and what no rule allows is denied.
package acl

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// ResourceType is a kind of thing that rules are about, by Kafka's numbers.
type ResourceType int8

// The resource types of Kafka.
const (
	AnyResource ResourceType = 1 + iota // Of filters.
	Topic
	Group
	Cluster
	TransactionalID
	DelegationToken
	User
)

// ClusterName is the name of the only resource of type Cluster.
const ClusterName = "kafka-cluster"

// Operation is what may be allowed or denied, by Kafka's numbers.
type Operation int8

// The operations of Kafka.
const (
	AnyOperation Operation = 1 + iota // Of filters.
	All
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

// Pattern says which names a rule is about, by Kafka's numbers.
type Pattern int8

// The patterns of Kafka. The first two are of filters.
const (
	AnyPattern Pattern = 1 + iota
	Matching           // All rules that are about a name.
	Literal            // The name, or each if it is Wildcard.
	Prefixed           // Each name that begins with it.
)

// Permission is what a rule comes to, by Kafka's numbers.
type Permission int8

// The permissions of Kafka.
const (
	AnyPermission Permission = 1 + iota // Of filters.
	Deny
	Allow
)

// Wildcard stands for each name or host, and userType before it for each user.
const Wildcard = "*"

// userType begins the principals that are users. Kafka has no others of its own.
const userType = "User:"

// Principal is what rules call a user.
func Principal(user string) string { return userType + user }

// Rule is an entry of an access control list.
type Rule struct {
	ID         model.UUID
	Type       ResourceType
	Pattern    Pattern
	Name       string
	Principal  string
	Host       string // An address, a network or Wildcard.
	Operation  Operation
	Permission Permission
}

// compare orders rules by whom they are about. Those of one resource that differ in their IDs
// alone are the same.
func compare(a, b *Rule) int {
	return cmp.Or(strings.Compare(a.Principal, b.Principal), strings.Compare(a.Host, b.Host),
		cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission))
}

// compareResource orders rules by what they are about.
func (r *Rule) compareResource(o *Rule) int {
	return cmp.Or(cmp.Compare(r.Type, o.Type), cmp.Compare(r.Pattern, o.Pattern), strings.Compare(r.Name, o.Name))
}

// covers reports whether a rule says something of an operation. To allow some is to allow to
// look, too; to deny them is not.
func (r *Rule) covers(o Operation) bool {
	if r.Operation == All || r.Operation == o {
		return true
	}
	if r.Permission == Deny {
		return false
	}
	switch o {
	case Describe:
		return r.Operation == Read || r.Operation == Write || r.Operation == Delete || r.Operation == Alter
	case DescribeConfigs:
		return r.Operation == AlterConfigs
	}
	return false
}

// ParseHost reads the host of a rule, which is an address or a network.
func ParseHost(text string) (netip.Prefix, error) {
	if strings.Contains(text, "/") {
		return netip.ParsePrefix(text)
	}
	a, err := netip.ParseAddr(text)
	if err != nil {
		return netip.Prefix{}, err
	}
	return a.Unmap().Prefix(a.Unmap().BitLen())
}

// Operations are those that a resource has. A set of them has the bit of each operation's
// number.
func Operations(t ResourceType) []Operation {
	switch t {
	case Topic:
		return []Operation{Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs}
	case Group:
		return []Operation{Read, Delete, Describe, DescribeConfigs, AlterConfigs}
	case Cluster:
		return []Operation{Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite}
	case TransactionalID:
		return []Operation{Write, Describe, TwoPhaseCommit}
	case DelegationToken:
		return []Operation{Describe}
	case User:
		return []Operation{CreateTokens, DescribeTokens}
	}
	return nil
}
