package barnabas

import (
	"context"
	"fmt"
	"slices"
)

// DeadLetterTopic returns a function for consume.HandleOptions.DeadLetter that writes failed records to a topic. They
// keep their key, value and headers, and get the current time. The added headers dead-letter-topic,
// dead-letter-partition, dead-letter-offset and dead-letter-error give their origin and the first 1,000 characters of
// the handler's error, as text.
func (c *Client) DeadLetterTopic(topic string) func(ctx context.Context, r Record, cause error) error {
	return func(ctx context.Context, r Record, cause error) error {
		origin := []Header{
			{Key: "dead-letter-topic", Value: []byte(r.Topic)},
			{Key: "dead-letter-partition", Value: fmt.Appendf(nil, "%d", r.Partition)},
			{Key: "dead-letter-offset", Value: fmt.Appendf(nil, "%d", r.Offset)},
			{Key: "dead-letter-error", Value: fmt.Appendf(nil, "%.1000s", cause)},
		}
		return c.Produce(ctx, Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: slices.Concat(r.Headers, origin)})
	}
}
