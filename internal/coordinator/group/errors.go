package group

import (
	"fmt"

	"github.com/barnabas-log/barnabas/wire"
)

// rejection is a Kafka error code with its message.
type rejection struct {
	code    wire.ErrorCode
	message string
}

// reject returns a rejection with a formatted message. The message may contain client-supplied names, so it is
// truncated to the maximum string length.
func reject(code wire.ErrorCode, format string, args ...any) *rejection {
	message := fmt.Sprintf(format, args...)
	return &rejection{code, message[:min(len(message), maxText)]}
}

// rejectWithCode returns a rejection with Kafka's default message.
func rejectWithCode(code wire.ErrorCode) *rejection { return &rejection{code, code.Message()} }

func notFound(id string) *rejection { return reject(wire.GroupIDNotFound, "Group %s not found.", id) }

func notConsumer(id string) *rejection {
	return reject(wire.GroupIDNotFound, "Group %s is not a consumer group.", id)
}
