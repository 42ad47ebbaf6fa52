package group

import (
	"fmt"

	"github.com/barnabas-log/barnabas/wire"
)

// refusal is a Kafka error code with its message.
type refusal struct {
	code    wire.ErrorCode
	message string
}

// refuse returns a refusal with a formatted message. The message may contain client-supplied names, so it is
// truncated to the maximum string length.
func refuse(code wire.ErrorCode, format string, args ...any) *refusal {
	message := fmt.Sprintf(format, args...)
	return &refusal{code, message[:min(len(message), maxText)]}
}

// refuseAs returns a refusal with Kafka's default message.
func refuseAs(code wire.ErrorCode) *refusal { return &refusal{code, code.Message()} }

func notFound(id string) *refusal { return refuse(wire.GroupIDNotFound, "Group %s not found.", id) }

func notConsumer(id string) *refusal {
	return refuse(wire.GroupIDNotFound, "Group %s is not a consumer group.", id)
}
