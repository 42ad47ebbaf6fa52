package wire

import "fmt"

// ErrorCode is an error code in a response. Its Error method returns Kafka's name for it.
type ErrorCode int16

// Error returns Kafka's name, such as "UNKNOWN_TOPIC_OR_PARTITION".
func (e ErrorCode) Error() string {
	if name, _, _ := e.describe(); name != "" {
		return name
	}
	return fmt.Sprintf("ERROR_CODE_%d", int16(e))
}

// Message returns Kafka's default message for the code, or "".
func (e ErrorCode) Message() string {
	_, message, _ := e.describe()
	return message
}

// Retriable reports whether Kafka's Java client classifies the error as retriable.
func (e ErrorCode) Retriable() bool {
	_, _, retriable := e.describe()
	return retriable
}
