package metadata

import "github.com/barnabas-log/barnabas/model"

// Delta describes the changes between two images.
type Delta struct {
	From *Image
	// Topics holds the ids of topics that were created, changed or removed.
	Topics []model.TopicID
	// Removed is set if a topic was removed. Difference always sets it.
	Removed bool
	// Configs are the resources whose configuration changed.
	Configs []Resource
	// Quotas is set if a client quota changed, and Brokers if a registration did.
	Quotas, Brokers bool
	// ACLs is set if an ACL changed.
	ACLs bool
}

func (d *Delta) addTopic(id model.TopicID) {
	// This runs once when a topic is created, first edited or removed, so only a topic that is created or edited
	// and then removed can be listed twice.
	if n := len(d.Topics); n == 0 || d.Topics[n-1] != id {
		d.Topics = append(d.Topics, id)
	}
}
