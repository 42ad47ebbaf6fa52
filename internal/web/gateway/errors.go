package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/barnabas-log/barnabas/wire"
)

// Error is the body of a failed response, in the form that Confluent's REST proxy and schema registry share.
type Error struct {
	// Code is an HTTP status, optionally followed by two digits for the cause, as in 40401.
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

// Errorf returns an [*Error].
func Errorf(code int, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// Status returns the HTTP status.
func (e *Error) Status() int {
	if e.Code >= 1000 {
		return e.Code / 100
	}
	return e.Code
}

// AsError returns err if it is an [*Error], and otherwise classifies it by its Kafka error code.
func AsError(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	code, isKafka := errors.AsType[wire.ErrorCode](err)
	e := &Error{Code: 50002, Message: err.Error()}
	switch code {
	case wire.TopicAuthorizationFailed, wire.GroupAuthorizationFailed, wire.ClusterAuthorizationFailed, wire.TransactionalIDAuthorizationFailed:
		e.Code = 40301
	case wire.UnknownTopicOrPartition, wire.UnknownTopicID:
		e.Code = 40401
	case wire.GroupIDNotFound:
		e.Code = 404
	case wire.MessageTooLarge, wire.RecordListTooLarge:
		e.Code = 41303
	case wire.ThrottlingQuotaExceeded:
		e.Code = 429
	case wire.InvalidTopicException, wire.InvalidConfig, wire.InvalidRequest, wire.InvalidPartitions, wire.InvalidReplicationFactor,
		wire.InvalidReplicaAssignment, wire.InvalidGroupID, wire.TopicAlreadyExists, wire.PolicyViolation, wire.SecurityDisabled,
		wire.InvalidRecord, wire.InvalidTimestamp, wire.OffsetMetadataTooLarge, wire.TopicDeletionDisabled:
		e.Code = 40002
	default:
		if isKafka && code.Retriable() || errors.Is(err, context.DeadlineExceeded) {
			e.Code = 50003
		}
	}
	return e
}

// WriteError sends an error as JSON.
func WriteError(w http.ResponseWriter, err error) {
	e := AsError(err)
	if e.Status() == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="barnabas"`)
	}
	WriteJSON(w, e.Status(), "application/json", e)
}

// WriteJSON sends a JSON response.
func WriteJSON(w http.ResponseWriter, status int, contentType string, v any) {
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(status)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // Encoding fails only if the client has disconnected.
}

// writeRoutingError sends the router's 404 or 405 as JSON.
func writeRoutingError(w http.ResponseWriter, r *http.Request, unmatched http.Handler) {
	plain := newBufferedResponse()
	unmatched.ServeHTTP(plain, r)
	if allow := plain.header.Get("Allow"); allow != "" {
		w.Header().Set("Allow", allow)
		WriteError(w, Errorf(405, "%s does not support %s, only %s", r.URL.Path, r.Method, allow))
		return
	}
	WriteError(w, Errorf(404, "there is no route %s", r.URL.Path))
}
