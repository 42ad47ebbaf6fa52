package history

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
)

// maxScanBytes bounds the work and the response of one request.
const maxScanBytes = 512 << 10

// Query selects entries. Its zero value selects all.
type Query struct {
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	User  string    `json:"user,omitempty"`
	Type  string    `json:"type,omitempty"`
	Name  string    `json:"name,omitempty"`
	// Search is a text that the entry shows anywhere, in any case.
	Search string `json:"search,omitempty"`
	// Before is the [Page.Next] of the previous page.
	Before string `json:"before,omitempty"`
	Limit  int    `json:"limit,omitempty"`
}

// Page is a part of a query's result, newest first.
type Page struct {
	Entries []Entry `json:"entries"`
	// Next is empty if no older entry can match.
	Next string `json:"next,omitempty"`
	// Warnings say why entries may be missing.
	Warnings []string `json:"warnings,omitempty"`
	// Gaps say that the history has removed entries that the query's Since would select.
	Gaps []Gap `json:"gaps,omitempty"`
}

// Permits reports whether the caller may take an action.
type Permits func(acl.Action) bool

func (p Permits) operation(o acl.Operation, t acl.ResourceType, name string) bool {
	return p(acl.Perform(o, t, name))
}

// Read returns the next entries that match and that the caller may see. It can stop early, even with an empty page.
func Read(image *metadata.Image, q Query, permits Permits) (page Page) {
	var scanned int64
	var previous string
	page.Gaps = gapsOf(image, &q)
	eachEntry(image, q.Before, func(items []*metadata.HistoryItem) bool {
		e, ok := decode(items...)
		if ok && e.Time.Before(q.Since) {
			return false
		}
		// Redaction comes first, or a search would reveal what is hidden.
		isWanted := ok && e.redact(permits) && q.matches(&e)
		if scanned > maxScanBytes || isWanted && q.Limit > 0 && len(page.Entries) == q.Limit {
			page.Next = previous
			return false
		}
		if isWanted {
			e.TopicState, e.LatestTopicID = topicState(image, &e)
			e.IsUndoDenied = !e.mayUndo(permits)
			page.Entries = append(page.Entries, e)
		}
		for _, item := range items {
			scanned, previous = scanned+item.Bytes(), item.ID
		}
		return true
	})
	return page
}

func (q *Query) matches(e *Entry) bool {
	is := func(want, have string) bool { return want == "" || want == have }
	switch {
	case !is(q.User, e.User) && q.User != e.Person, !is(q.Type, e.Type), !is(q.Name, e.Name), !q.Until.IsZero() && e.Time.After(q.Until):
		return false
	case q.Search == "":
		return true
	}
	text := strings.Join(append(e.Details(), e.User, e.Person, e.Host, e.Client, string(e.Action), e.Resource()), "\n")
	return strings.Contains(strings.ToLower(text), strings.ToLower(q.Search))
}

func topicState(image *metadata.Image, e *Entry) (_ TopicState, latestID string) {
	id, err := model.ParseUUID(e.TopicID)
	if err != nil {
		return "", ""
	}
	id = image.LatestID(id)
	switch t := image.Topic(cmp.Or(e.Topic, e.Name)); {
	case image.IsKept(id):
		return TopicKept, id.String()
	case t != nil && t.ID == id:
		return TopicExists, id.String()
	}
	return TopicGone, id.String()
}

// redact removes what Kafka's protocol would not reveal to the caller, and reports whether anything is left.
func (e *Entry) redact(permits Permits) bool {
	onCluster := func(o acl.Operation) bool { return permits.operation(o, acl.Cluster, acl.ClusterName) }
	describes := func(t acl.ResourceType, name string) bool {
		if e.IsInexact && strings.Contains(name, alteredMark) { // The ACLs of the real name are unknown.
			return onCluster(acl.Alter)
		}
		return permits.operation(acl.Describe, t, name) && (e.Action != SettingChanged || permits.operation(acl.DescribeConfigs, t, name))
	}
	switch e.Type {
	case TypeTopic:
		if slices.Contains([]Action{TopicCreated, TopicDeleted, TopicUndeleted}, e.Action) && !permits.operation(acl.DescribeConfigs, acl.Topic, e.Name) {
			e.Changes = slices.DeleteFunc(e.Changes, func(c Change) bool { return c.Key != KeyPartitions && c.Key != KeyReplicationFactor })
		}
		return describes(acl.Topic, e.Name) && (e.Action != TransactionAborted || permits.operation(acl.Read, acl.Topic, e.Name))
	case TypeGroup:
		return describes(acl.Group, e.Name) && (e.Topic == "" || describes(acl.Topic, e.Topic))
	case TypeSubject:
		return e.Topic == "" && onCluster(acl.Describe) || e.Topic != "" && describes(acl.Topic, e.Topic)
	case TypeToken:
		return describes(acl.DelegationToken, e.Name)
	case TypeBroker, TypeBrokerLogger, TypeClientMetrics, TypeQuota, TypeRole, TypeTopicRule:
		return onCluster(acl.DescribeConfigs)
	case TypeACL, TypeUser, TypeMirror, TypeFeature:
		return onCluster(acl.Describe)
	case TypeConnector: // Its settings need that right in the console too.
		return onCluster(acl.Alter)
	}
	return onCluster(acl.Alter) // A later release has written it. This caller could grant itself any permission.
}
