package rfc46

// A subscription is a frame prefix: a kind followed by a topic or topic prefix. It has no terminating zero byte, so
// a subscription to "id" also matches "idle".

// Prefix is a subscription to topics that start with topic.
func (k Kind) Prefix(topic string) []byte { return append([]byte{byte(k)}, topic...) }

// ProducerPrefixes is what a producer subscribes to.
func ProducerPrefixes(self string) [][]byte {
	return [][]byte{Ack.Prefix(self), Fetch.Prefix(self)}
}

// ConsumerPrefixes is what a consumer subscribes to, whatever its topics.
func ConsumerPrefixes(self string) [][]byte {
	return [][]byte{DirectRecord.Prefix(self), DirectHead.Prefix(self), StoreHello.Prefix(self)}
}

// TopicPrefixes is what a consumer subscribes to for each of its topics.
func TopicPrefixes(topic string) [][]byte {
	return [][]byte{Record.Prefix(topic), Head.Prefix(topic)}
}

// WriterPrefixes returns the priority subscriptions of a store's writer: responses addressed to it. The last two
// discover what other stores hold and are a Barnabas extension.
func WriterPrefixes(self string) [][]byte {
	return [][]byte{DirectRecord.Prefix(self), DirectHead.Prefix(self), StoreHello.Prefix(self)}
}

// PublishedPrefixes returns the writer's other subscriptions, which match everything that producers publish.
func PublishedPrefixes() [][]byte { return [][]byte{Record.Prefix(""), Head.Prefix("")} }

// ReaderPrefixes is what a store's reader subscribes to.
func ReaderPrefixes(self string) [][]byte {
	return [][]byte{Fetch.Prefix(""), GetHeads.Prefix(""), ConsumerHello.Prefix(self)}
}

// BeaconPrefixes is what a node subscribes to at its towers.
func BeaconPrefixes() [][]byte { return [][]byte{[]byte(welcome), []byte(beacon)} }
