// Command barnabas is a Kafka-compatible streaming log. One binary contains the broker, client commands for any
// Kafka cluster, and tools for log directories.
package main

import (
	"os"

	"github.com/barnabas-log/barnabas/internal/cli"
)

func main() { os.Exit(cli.Main(os.Args)) }
