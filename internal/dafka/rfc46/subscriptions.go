package rfc46

// A subscription is a frame prefix: a kind followed by a topic or topic prefix. It has no terminating zero byte, so
// a subscription to "id" also matches "idle".

// Prefix returns the subscription for messages of kind k whose topic starts with topic.
func (k Kind) Prefix(topic string) []byte { return append([]byte{byte(k)}, topic...) }

// ProducerPrefixes returns a producer's subscriptions.
func ProducerPrefixes(self string) [][]byte {
	return [][]byte{Ack.Prefix(self), Fetch.Prefix(self), Seek.Prefix(self), Position.Prefix(self), End.Prefix(self)}
}

// ConsumerPrefixes returns the subscriptions that every consumer needs, regardless of its topics.
func ConsumerPrefixes(self string) [][]byte {
	return [][]byte{DirectRecord.Prefix(self), DirectHead.Prefix(self), Position.Prefix(self), End.Prefix(self), EpochOf.Prefix(self), GetEnd.Prefix(""), StoreHello.Prefix(self)}
}

// TopicPrefixes returns the subscriptions that a consumer needs for one topic.
func TopicPrefixes(topic string) [][]byte {
	return [][]byte{Record.Prefix(topic), Head.Prefix(topic)}
}

// WriterPrefixes returns the priority subscriptions of a store's writer, which match responses addressed to it. A C
// store has only the first. The others let the writer discover other stores and what they hold.
func WriterPrefixes(self string) [][]byte {
	return [][]byte{
		DirectRecord.Prefix(self), DirectHead.Prefix(self), End.Prefix(self), EpochOf.Prefix(self), HeadsEnd.Prefix(self),
		Stores.Prefix(""), GetBranch.Prefix(""), StoreHello.Prefix(self),
	}
}

// PublishedPrefixes returns the writer's other subscriptions, which match everything that producers publish.
func PublishedPrefixes() [][]byte { return [][]byte{Record.Prefix(""), Head.Prefix("")} }

// ReaderPrefixes returns the subscriptions of a store's reader.
func ReaderPrefixes(self string) [][]byte {
	return [][]byte{Fetch.Prefix(""), Seek.Prefix(""), GetEnd.Prefix(""), GetEpoch.Prefix(""), GetHeads.Prefix(""), ConsumerHello.Prefix(self)}
}

// BeaconPrefixes returns a node's subscriptions at its towers.
func BeaconPrefixes() [][]byte { return [][]byte{[]byte(welcome), []byte(beacon)} }
