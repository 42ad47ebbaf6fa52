// Package orders is application code that writes to Kafka. Its test runs it against a real broker.
package orders

import (
	"context"
	"fmt"

	"github.com/barnabas-log/barnabas"
)

// Place publishes a customer's order.
func Place(ctx context.Context, client *barnabas.Client, customer string, quantity int) error {
	return client.Produce(ctx, barnabas.Record{Topic: "orders", Key: []byte(customer), Value: fmt.Appendf(nil, `{"quantity":%d}`, quantity)})
}
