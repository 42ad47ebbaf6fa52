package history

import (
	"cmp"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// Action says what was done. It is also the message of the change's line in the audit log.
type Action string

// The actions. They are stored, so their texts must not change.
const (
	TopicCreated         Action = "topic created"
	TopicDeleted         Action = "topic deleted"
	TopicUndeleted       Action = "topic undeleted"
	TopicPurged          Action = "deleted topic purged"
	PartitionsAdded      Action = "partitions added"
	PartitionsReassigned Action = "partition reassignment changed"
	RecordsDeleted       Action = "records deleted"
	TransactionAborted   Action = "transaction abort requested"
	SettingChanged       Action = "setting changed"
	QuotaChanged         Action = "quota changed"
	ACLAdded             Action = "ACL added"
	ACLRemoved           Action = "ACL removed"
	PasswordSet          Action = "password set"
	PasswordRemoved      Action = "password removed"
	TokenCreated         Action = "delegation token created"
	TokenChanged         Action = "delegation token changed"
	OffsetsReset         Action = "group offsets reset"
	ShareOffsetsReset    Action = "share group offsets reset"
	OffsetsDeleted       Action = "group offsets deleted"
	GroupDeleted         Action = "group deleted"
	SchemaRegistered     Action = "schema registered"
	SchemaDeleted        Action = "schema deleted"
	SchemaPurged         Action = "schema permanently deleted"
	SchemaSettingChanged Action = "schema setting changed"
	MirrorChanged        Action = "mirror changed"
	FeatureChanged       Action = "feature level changed"
	BrokerUnregistered   Action = "broker unregistered"

	ConnectorCreated      Action = "connector created"
	ConnectorChanged      Action = "connector changed"
	ConnectorPaused       Action = "connector paused"
	ConnectorResumed      Action = "connector resumed"
	ConnectorStopped      Action = "connector stopped"
	ConnectorRestarted    Action = "connector restarted"
	ConnectorDeleted      Action = "connector deleted"
	ConnectorOffsetsReset Action = "connector offsets reset"
)

// The types of resources. Those that have settings are spelled as in "barnabas config".
const (
	TypeTopic         = "topic"
	TypeGroup         = "group"
	TypeBroker        = "broker"
	TypeBrokerLogger  = "broker-logger"
	TypeClientMetrics = "client-metrics"
	TypeRole          = "role"
	TypeTopicRule     = "topic-rule"
	TypeACL           = "acl"
	TypeUser          = "user"
	TypeQuota         = "quota"
	TypeSubject       = "subject"
	TypeToken         = "token"
	TypeMirror        = "mirror"
	TypeFeature       = "feature"
	TypeConnector     = "connector"
)

// Types returns all types of resources.
func Types() []string {
	return []string{
		TypeTopic, TypeGroup, TypeBroker, TypeBrokerLogger, TypeClientMetrics, TypeACL, TypeUser, TypeQuota, TypeSubject, TypeToken,
		TypeMirror, TypeFeature, TypeRole, TypeTopicRule, TypeConnector,
	}
}

// The keys of a created or deleted topic's changes, besides its settings.
const (
	KeyPartitions        = "partitions"
	KeyReplicationFactor = "replication factor"
)

// Hidden stands for a secret value.
const Hidden = "(hidden)"

// Entry is what one request has done to one resource.
type Entry struct {
	// ID is unique, and sorts by Time.
	ID     string    `json:"id,omitempty"`
	Time   time.Time `json:"time,omitzero"`
	User   string    `json:"user"`
	Host   string    `json:"host"`
	Client string    `json:"client,omitempty"`
	Action Action    `json:"action"`
	Type   string    `json:"type"`
	// Person has logged in to the console, and acts as User because of a group.
	Person string `json:"person,omitempty"`
	// Name is empty for the defaults of all brokers or subjects. For an ACL it is the principal.
	Name string `json:"name"`
	// Topic is that of a group's offsets, or the one whose ACLs apply to a subject.
	Topic string `json:"topic,omitempty"`
	// TopicID tells a topic from a later one of the same name.
	TopicID string   `json:"topic_id,omitempty"`
	Changes []Change `json:"changes,omitempty"`
	ACL     *ACL     `json:"acl,omitempty"`
	Schema  *Schema  `json:"schema,omitempty"`
	// Entity has the names that a quota applies to, by Kafka's entity type. Nil stands for the default.
	Entity map[string]*string `json:"entity,omitempty"`
	// IsNew means that the user had no password before, or the group no offset in the topic.
	IsNew        bool `json:"new,omitempty"`
	IsShareGroup bool `json:"share_group,omitempty"`
	// IsInexact means that a name or an old value is shortened, missing or was not UTF-8.
	IsInexact bool `json:"inexact,omitempty"`

	// TopicState says what has become of the topic with TopicID. It and the fields after it are not stored.
	TopicState TopicState `json:"topic_state,omitempty"`
	// LatestTopicID is the id that the topic has after all its undeletes.
	LatestTopicID string `json:"latest_topic_id,omitempty"`
	// IsUndoDenied means that the caller lacks a permission that the undo needs.
	IsUndoDenied bool `json:"undo_denied,omitempty"`
	// Undo is the shell command that reverses the change, if there is one.
	Undo string `json:"undo,omitempty"`
}

// TopicState is the state of an entry's topic at the time of a query.
type TopicState string

// The states of a topic.
const (
	TopicExists TopicState = "exists"
	TopicKept   TopicState = "kept" // It is deleted, but can be undeleted.
	TopicGone   TopicState = "gone"
)

// Change is one value before and after. Nil means that it was not set. For offsets and replicas, Key is the partition.
type Change struct {
	Key    string  `json:"key"`
	Before *string `json:"before,omitempty"`
	After  *string `json:"after,omitempty"`
}

// Value formats a value for a [Change].
func Value(v any) *string { return new(fmt.Sprint(v)) }

// SchemaSetting formats a decoded JSON value of the registry's settings for a [Change].
func SchemaSetting(v any) *string {
	switch v.(type) {
	case nil:
		return nil
	case string, bool:
		return Value(v)
	}
	return new(Hidden) // Metadata and rules can hold the credentials of a key service.
}

// ACL is an ACL without its principal, in Kafka's words.
type ACL struct {
	Permission string `json:"permission"`
	Operation  string `json:"operation"`
	Type       string `json:"type"`
	Pattern    string `json:"pattern"`
	Name       string `json:"name"`
	Host       string `json:"host"`
}

// Schema identifies a version of a subject. Its text stays in the registry.
type Schema struct {
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	Format  string `json:"format"`
	// References have the form NAME=SUBJECT:VERSION.
	References []string `json:"references,omitempty"`
	// IsAnnotated means that the version has metadata or rules.
	IsAnnotated bool `json:"annotated,omitempty"`
}

// Resource names what was changed, as printable text.
func (e *Entry) Resource() string {
	return phrase.Printable(e.Type) + " " + cmp.Or(phrase.Printable(e.Name), "(default)")
}

// Details describes the change in printable lines.
func (e *Entry) Details() (lines []string) {
	p := phrase.Printable
	if a := e.ACL; a != nil {
		lines = append(lines, fmt.Sprintf("%s %s on %s %s %s from %s", p(a.Permission), p(a.Operation), p(a.Pattern), p(a.Type), p(a.Name), p(a.Host)))
	}
	if s := e.Schema; s != nil {
		lines = append(lines, fmt.Sprintf("version %d, ID %d", s.Version, s.ID))
	}
	prefix, unset := "", "(none)"
	switch {
	case e.Action == SettingChanged || e.Action == SchemaSettingChanged:
		unset = "(default)"
	case e.Action == RecordsDeleted:
		prefix = "start of partition "
	case e.Action == PartitionsReassigned:
		prefix = "replicas of partition "
	case e.Type == TypeGroup:
		prefix = e.Topic + "-"
	}
	shown := func(value *string) string { return cmp.Or(p(*cmp.Or(value, &unset)), `""`) }
	for _, c := range e.Changes {
		lines = append(lines, p(prefix+c.Key)+": "+shown(c.Before)+" -> "+shown(c.After))
	}
	if e.IsInexact {
		lines = append(lines, "(some names or values are shortened or missing)")
	}
	return lines
}
