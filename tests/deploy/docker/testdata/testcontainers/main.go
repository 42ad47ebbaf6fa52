// Command testcontainers starts the compatible image with Testcontainers for Go, and prints the container's id and its
// broker. It terminates the container when its input ends. It is a module of its own, to keep its many dependencies
// out of the other tests.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	ctx := context.Background()
	c, err := kafka.Run(ctx, "barnabas-kafka:8.0.0", kafka.WithClusterID("test-cluster"))
	check(err)
	brokers, err := c.Brokers(ctx)
	check(err)
	fmt.Println(c.GetContainerID(), brokers[0])
	_, err = io.ReadAll(os.Stdin)
	check(err)
	check(c.Terminate(ctx))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
