// Package config defines all broker and topic settings: tables of names, types, defaults and limits, the structs
// built from them, the source of each value, and the loading of files, environment variables and flags.
//
// Names, types, defaults, sources and error messages are Apache Kafka 4.4.0's, taken from a running broker and its
// ConfigDef. The descriptions are written for Barnabas. Settings that Kafka lacks are marked [Key.Ours].
//
// The package does not implement any setting: it does not depend on the broker's components, and it neither watches
// nor changes anything after [Load].
package config

import (
	"fmt"
	"slices"
	"sync"
)

// Type is the type of a setting, numbered as in DescribeConfigs responses.
type Type int8

// The types of Kafka's ConfigDef.
const (
	Unknown  Type = 0
	Boolean  Type = 1
	String   Type = 2
	Int      Type = 3
	Short    Type = 4
	Long     Type = 5
	Double   Type = 6
	List     Type = 7
	Class    Type = 8
	Password Type = 9
)

var typeNames = [...]string{"UNKNOWN", "BOOLEAN", "STRING", "INT", "SHORT", "LONG", "DOUBLE", "LIST", "CLASS", "PASSWORD"}

// String returns Kafka's name of the type, such as LONG.
func (t Type) String() string {
	if t < 0 || int(t) >= len(typeNames) {
		return fmt.Sprintf("Type(%d)", int8(t))
	}
	return typeNames[t]
}

// Status is how fully Barnabas implements a setting.
type Status int8

// The implementation statuses.
const (
	Works         Status = iota // it does what Kafka's documentation says
	Partial                     // some of its values or effects are missing
	Later                       // it is accepted and shown, but has no effect yet
	NotApplicable               // it is specific to the JVM, or to a part of Kafka that Barnabas implements differently
)

var statusNames = [...]string{"works", "partial", "later", "not applicable"}

// String returns the status as the documentation writes it.
func (s Status) String() string { return statusNames[s] }

// Update is the dynamic update mode of a broker setting.
type Update int8

// Kafka's update modes.
const (
	ReadOnly Update = iota
	PerBroker
	ClusterWide
)

var updateNames = [...]string{"read-only", "per-broker", "cluster-wide"}

// String returns Kafka's word for the mode.
func (u Update) String() string { return updateNames[u] }

// Key describes one setting.
type Key struct {
	Name string
	Type Type
	// Default is the default value as DescribeConfigs prints it. It is valid only if HasDefault is set, because many
	// settings default to null.
	Default    string
	HasDefault bool
	Sensitive  bool // never shown or logged
	Update     Update
	Internal   bool      // Kafka shows it only when it is set
	Ours       bool      // Barnabas only; omitted from comparisons with Kafka
	Synonyms   []Synonym // for a topic or group setting: the broker settings that supply its default, by precedence
	Status     Status
	Risk       Risk
	Doc        string // one sentence

	check check
}

// ReadOnly reports whether the key cannot be changed while the broker runs.
func (k *Key) ReadOnly() bool { return k.Update == ReadOnly }

// Synonym is a broker setting that supplies the default of a topic setting. Scale converts the broker setting's unit
// to the topic setting's: log.retention.hours × 3,600,000 is retention.ms.
type Synonym struct {
	Name  string
	Scale int64
}

// TopicKeys returns the topic configs in the order in which Kafka 4.4.0 describes them, followed by those of
// Barnabas. The caller owns the slice.
func TopicKeys() []Key { return slices.Clone(topicTable().keys) }

// BrokerKeys returns the broker configs in the order in which Kafka 4.4.0 describes them, followed by those of
// Barnabas. The caller owns the slice.
func BrokerKeys() []Key { return slices.Clone(brokerTable().keys) }

// LookupTopicKey finds a topic config by its name.
func LookupTopicKey(name string) (Key, bool) { return topicTable().lookup(name) }

// LookupBrokerKey finds a broker config by its name.
func LookupBrokerKey(name string) (Key, bool) { return brokerTable().lookup(name) }

// LookupGroupKey finds a config of groups by its name.
func LookupGroupKey(name string) (Key, bool) { return groupTable().lookup(name) }

// LookupClientMetricsKey finds a config of client metrics subscriptions by its name.
func LookupClientMetricsKey(name string) (Key, bool) { return clientMetricsTable().lookup(name) }

// A row is one entry of a settings table.
type row struct {
	name   string
	typ    Type
	value  string // default; null for none
	check  check
	flags  flags
	status Status
	doc    string
}

type flags uint16

const (
	readOnly  flags = 1 << iota // without this or perBroker, a setting can be changed cluster-wide
	perBroker                   // may be changed for a single broker only
	internal
	ours
	deletes // This flag and the next two give the setting its Risk.
	weakens
	locksOut
	// inherited gives a topic setting of ours a broker setting of the same name, which supplies its default. The flag
	// readOnly then applies to that broker setting.
	inherited
	// inheritedFromLog is like inherited, but the broker setting has the prefix "log.", as Kafka's settings for logs do.
	inheritedFromLog
)

// null marks a setting without a default. No file can hold this text, so it never equals a real value.
const null = "\x00null"

// Short names, for the tables only.
const (
	works         = Works
	partial       = Partial
	later         = Later
	notApplicable = NotApplicable
)

type table struct {
	keys   []Key
	byName map[string]int
}

func (t *table) lookup(name string) (Key, bool) {
	i, ok := t.byName[name]
	if !ok {
		return Key{}, false
	}
	return t.keys[i], true
}

// The tables are built once, at first use, and never change.
var (
	topicTable = sync.OnceValue(func() *table {
		t := newTable(topicRows())
		for name, synonyms := range kafkaSynonyms() {
			t.keys[t.byName[name]].Synonyms = synonyms
		}
		for i := range t.keys {
			t.keys[i].Update = ClusterWide
		}
		return t
	})
	// topicParseOrder has Kafka's topic configs in the order in which it parses them, and then ours.
	topicParseOrder = sync.OnceValue(func() []string {
		order := kafkaParseOrder()
		for _, k := range topicTable().keys {
			if k.Ours {
				order = append(order, k.Name)
			}
		}
		return order
	})
	groupTable = sync.OnceValue(func() *table {
		t := newTable(groupRows())
		for name, synonym := range groupSynonyms() {
			t.keys[t.byName[name]].Synonyms = []Synonym{{synonym, 1}}
		}
		return t
	})
	clientMetricsTable = sync.OnceValue(func() *table { return newTable(clientMetricsRows()) })
	brokerTable        = sync.OnceValue(func() *table { return withTopicRisks(newTable(brokerRows())) })
)

func newTable(rows []row) *table {
	t := &table{keys: make([]Key, len(rows)), byName: make(map[string]int, len(rows))}
	for i, r := range rows {
		t.keys[i] = r.key()
		t.byName[r.name] = i
	}
	return t
}

func (r row) key() Key {
	k := Key{
		Name: r.name, Type: r.typ, HasDefault: r.value != null, Sensitive: r.typ == Password, Risk: r.flags.risk(),
		Internal: r.flags&internal != 0, Ours: r.flags&ours != 0, Status: r.status, Doc: r.doc, Update: ClusterWide, check: r.check,
	}
	if k.HasDefault {
		k.Default = r.value
	}
	if parent, ok := r.brokerDefault(); ok {
		k.Synonyms = []Synonym{{parent.name, 1}}
	}
	switch {
	case r.flags&readOnly != 0:
		k.Update = ReadOnly
	case r.flags&perBroker != 0:
		k.Update = PerBroker
	}
	return k
}

// brokerDefault derives the row of the broker setting that an inherited topic setting takes its default from.
func (r row) brokerDefault() (parent row, ok bool) {
	parent = r
	parent.flags &^= inherited | inheritedFromLog
	parent.doc = "Default of the topic setting " + r.name + ". " + r.doc
	if r.flags&inheritedFromLog != 0 {
		parent.name = "log." + r.name
	}
	return parent, parent.flags != r.flags
}
