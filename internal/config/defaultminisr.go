package config

import "slices"

// StoredDefaultMinISR is how the default min.insync.replicas of a topic with three or more replicas is stored among
// the topic's settings. Kafka and earlier releases read it as 2, so a rollback does not weaken the topic. The sign
// tells it from an override.
const StoredDefaultMinISR = "+2"

const minISRKey = "min.insync.replicas"

// UsesDefaultMinISR reports whether a topic's stored min.insync.replicas is the default. If a controller of an earlier
// release has raised the brokers' value since, the stored one acts as an override.
func UsesDefaultMinISR(b *Broker, stored map[string]string) bool {
	return stored[minISRKey] == StoredDefaultMinISR && b.Topic.MinISR == 1
}

// ShowDefaultMinISR changes the result of [DescribeTopic] for a topic whose min.insync.replicas defaults to 2. The
// brokers' values do not apply to it, so they are not among the synonyms.
func ShowDefaultMinISR(entries []Entry, isOverridden bool) {
	at := slices.IndexFunc(entries, func(e Entry) bool { return e.Name == minISRKey })
	if at < 0 {
		return
	}
	e, byDefault := &entries[at], SynonymEntry{minISRKey, ref("2"), Default}
	if isOverridden {
		e.Synonyms = []SynonymEntry{e.Synonyms[0], byDefault}
	} else {
		e.Value, e.Source, e.Synonyms = byDefault.Value, Default, []SynonymEntry{byDefault}
	}
}
