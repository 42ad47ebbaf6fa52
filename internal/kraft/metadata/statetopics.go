package metadata

// StateTopic describes a topic in which the cluster keeps its own state.
type StateTopic struct {
	Holds string // What is lost with the topic, such as "the offsets of all groups".
	// Needs has the settings without which the topic loses records that are still needed.
	Needs map[string]string
}

// LookupStateTopic goes by the name alone. The controller knows whether _schemas belongs to the built-in registry.
func LookupStateTopic(name string) (StateTopic, bool) {
	switch name {
	case "__consumer_offsets":
		return compacted("the offsets of all groups"), true
	case "__transaction_state":
		return compacted("the state of all transactions"), true
	case "_schemas":
		return compacted("the schemas of the registry"), true
	case "__share_group_state": // The share coordinator deletes the records that it no longer needs.
		return StateTopic{"the state of all share groups", map[string]string{"cleanup.policy": "delete", "retention.ms": "-1"}}, true
	}
	return StateTopic{}, false
}

func compacted(holds string) StateTopic {
	return StateTopic{holds, map[string]string{"cleanup.policy": "compact"}}
}
