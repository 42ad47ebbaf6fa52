package metadata

import (
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ResourceRemoteTopic is a config resource type private to Barnabas, which no request can use. Its configs list the
// storage ids under which topics have objects in remote storage. The resource's name is a topic id, each key is a
// storage id, and each value is a RemoteState. The configs remain after their topic is deleted, until its objects have
// been deleted too.
const ResourceRemoteTopic ResourceType = 120

// RemoteState is the state of a storage id.
type RemoteState string

// The states of a storage id, in order.
const (
	// RemoteNew means that the active controller has not yet verified that the cluster owns the remote storage.
	RemoteNew  RemoteState = "new"
	RemoteLive RemoteState = "live"
	// RemoteDeleted means that tiering was disabled or the topic was deleted and is not kept.
	RemoteDeleted RemoteState = "deleted"
)

// RemoteTopic is a topic's storage id and its state. A topic gets a new storage id each time tiering is enabled for it.
type RemoteTopic struct {
	Topic     model.TopicID
	StorageID model.UUID
	State     RemoteState
}

// Record returns the record that stores t. An empty State removes it.
func (t RemoteTopic) Record() Record {
	var value *string
	if t.State != "" {
		value = new(string(t.State))
	}
	return Record{Message: ConfigRecord(Resource{ResourceRemoteTopic, t.Topic.String()}, t.StorageID.String(), value)}
}

// StorageID returns the storage id of a tiered topic, and zero for any other topic.
func (i *Image) StorageID(topic model.TopicID) model.UUID {
	name := topic.String()
	for _, t := range i.appendRemoteTopics(nil, name, i.Config(Resource{ResourceRemoteTopic, name})) {
		if t.State != RemoteDeleted {
			return t.StorageID
		}
	}
	return model.UUID{}
}

// RemoteTopics returns all storage ids that may have objects.
func (i *Image) RemoteTopics() (all []RemoteTopic) {
	i.Configs(ResourceRemoteTopic, func(name string, values map[string]string) bool {
		all = i.appendRemoteTopics(all, name, values)
		return true
	})
	return all
}

func (i *Image) appendRemoteTopics(all []RemoteTopic, name string, values map[string]string) []RemoteTopic {
	topic, err := model.ParseUUID(name)
	if err != nil {
		return all
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		state := RemoteState(values[key])
		if i.TopicByID(topic) == nil && !i.IsKept(topic) {
			state = RemoteDeleted
		}
		if id, err := model.ParseUUID(key); err == nil {
			all = append(all, RemoteTopic{topic, id, state})
		}
	}
	return all
}

// previousOwners lists, as its keys, the ids of the clusters from which this one may take the remote storage over. Its name
// is not a topic id.
var previousOwners = Resource{ResourceRemoteTopic, "previous-owners"}

// PreviousOwners returns the clusters that this one succeeds after a restore or a recovery. The list is empty once the
// cluster has taken the remote storage over.
func (i *Image) PreviousOwners() []string { return slices.Sorted(maps.Keys(i.Config(previousOwners))) }

// PreviousOwnerRecord returns the record that adds a cluster to [Image.PreviousOwners], or removes it.
func PreviousOwnerRecord(clusterID string, add bool) Record {
	return memberRecord(previousOwners, clusterID, add)
}

// remoteAccess has the key "read-only" if the cluster is a rehearsal of a restore, and so must not change remote storage.
var remoteAccess = Resource{ResourceRemoteTopic, "access"}

// IsRemoteReadOnly reports whether the cluster reads another cluster's remote storage, and must never change it.
func (i *Image) IsRemoteReadOnly() bool { return i.Config(remoteAccess)["read-only"] != "" }

// RemoteReadOnlyRecord returns the record that sets [Image.IsRemoteReadOnly].
func RemoteReadOnlyRecord() Record { return memberRecord(remoteAccess, "read-only", true) }

// ownerTerms lists, as its keys, the terms in which this cluster owns the remote storage. Terms distinguish clusters
// that have the same id; see docs/internals/formats/remote-storage.md.
var ownerTerms = Resource{ResourceRemoteTopic, "owner-terms"}

// OwnerTerms returns, in order, the cluster's latest terms in remote storage and any that it is about to write there.
func (i *Image) OwnerTerms() []string { return slices.Sorted(maps.Keys(i.Config(ownerTerms))) }

// OwnerTermRecord returns the record that adds a term to [Image.OwnerTerms], or removes it.
func OwnerTermRecord(term string, add bool) Record { return memberRecord(ownerTerms, term, add) }

// IsOwnerTerm reports whether a record is an [OwnerTermRecord].
func IsOwnerTerm(m *wire.ConfigRecord) bool {
	return Resource{ResourceType(m.ResourceType), m.ResourceName} == ownerTerms
}

// memberRecord returns the record that adds a key to a resource whose keys form a set, or removes the key.
func memberRecord(set Resource, key string, add bool) Record {
	var value *string
	if add {
		value = new("true")
	}
	return Record{Message: ConfigRecord(set, key, value)}
}
