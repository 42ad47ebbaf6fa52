package controller

import (
	"errors"
	"fmt"
)

// The reasons for rejecting a command. Clients see the message of the wrapping Rejection.
var (
	ErrTopicExists        = errors.New("controller: topic exists")
	ErrInvalidName        = errors.New("controller: invalid topic name")
	ErrInvalidPartitions  = errors.New("controller: invalid number of partitions")
	ErrInvalidReplication = errors.New("controller: invalid replication factor")
	ErrInvalidAssignment  = errors.New("controller: invalid replica assignment")
	ErrInvalidRequest     = errors.New("controller: invalid request")
	ErrUnknownTopic       = errors.New("controller: unknown topic")
	ErrUnknownTopicID     = errors.New("controller: unknown topic id")
	ErrPolicy             = errors.New("controller: policy violation")
	ErrUnsupported        = errors.New("controller: not supported")
)

// Rejection is the error for a rejected command.
type Rejection struct {
	Cause   error // One of the errors above.
	Message string
}

// Error returns only the message, which is sent to the client verbatim.
func (r *Rejection) Error() string { return r.Message }

// Unwrap returns Cause.
func (r *Rejection) Unwrap() error { return r.Cause }

func reject(reason error, format string, args ...any) *Rejection {
	return &Rejection{reason, fmt.Sprintf(format, args...)}
}
