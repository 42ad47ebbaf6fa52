package controller

import (
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// RemoteStorageVersion is a Barnabas feature that a node registers if it has remote.storage.url. It is finalized while
// any topic has objects in remote storage. Nodes without remote storage then cannot join, because they would treat their
// local log as the whole log.
const RemoteStorageVersion = "barnabas.remote.storage.version"

// tieringRecords returns the records that start or end tiering for a topic. configs are the topic's overrides after the change.
func (r Rules) tieringRecords(image *metadata.Image, name string, id model.TopicID, configs map[string]string) ([]metadata.Record, error) {
	storageID := image.StorageID(id)
	switch enable := config.IsTiered(configs); {
	case enable == !storageID.IsZero():
		return nil, nil
	case !enable:
		return []metadata.Record{metadata.RemoteTopic{Topic: id, StorageID: storageID, State: metadata.RemoteDeleted}.Record()}, nil
	case metadata.IsInternalTopic(name):
		return nil, &config.InvalidError{Message: fmt.Sprintf("remote.storage.enable cannot be set on the internal topic %s.", name)}
	}
	for _, n := range image.Nodes() {
		if !n.Supports(RemoteStorageVersion) {
			return nil, &config.InvalidError{Message: fmt.Sprintf(
				"remote.storage.enable needs remote.storage.url on every node, but node %d lacks it or runs an older release.", n.ID)}
		}
	}
	storageID, err := model.NewUUID(r.Random)
	return RemoteTopicRecords(metadata.RemoteTopic{Topic: id, StorageID: storageID, State: metadata.RemoteNew}), err
}

// RemoteTopicRecords returns the records that add a storage id to the cluster.
func RemoteTopicRecords(t metadata.RemoteTopic) []metadata.Record {
	return []metadata.Record{{Message: metadata.FeatureRecord(RemoteStorageVersion, 1)}, t.Record()}
}

// ConfirmRemoteTopics returns the records that mark the new storage ids as live.
func ConfirmRemoteTopics(image *metadata.Image) (records []metadata.Record) {
	for _, t := range image.RemoteTopics() {
		if t.State == metadata.RemoteNew && len(records) < maxRecords {
			t.State = metadata.RemoteLive
			records = append(records, t.Record())
		}
	}
	return records
}

// ForgetRemoteTopic returns the records that remove a deleted storage id whose objects are gone. If it is the cluster's
// last storage id, they also disable RemoteStorageVersion and, if termsReleased is set, remove the owner terms.
func ForgetRemoteTopic(image *metadata.Image, t metadata.RemoteTopic, termsReleased bool) []metadata.Record {
	all := image.RemoteTopics()
	if t.State != metadata.RemoteDeleted || !slices.Contains(all, t) {
		return nil
	}
	t.State = ""
	records := []metadata.Record{t.Record()}
	if len(all) == 1 {
		records = append(records, metadata.Record{Message: metadata.FeatureRecord(RemoteStorageVersion, 0)})
	}
	if len(all) == 1 && termsReleased {
		for _, term := range image.OwnerTerms() {
			records = append(records, metadata.OwnerTermRecord(term, false))
		}
	}
	return records
}
