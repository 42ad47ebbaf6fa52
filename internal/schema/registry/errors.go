package registry

import (
	"errors"
	"fmt"
)

// Error is a failure that Confluent's API has a code for.
type Error struct {
	Code    int
	Message string
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an [*Error].
func Errorf(code int, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func hasCode(err error, code int) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}

// The error codes of Confluent's API.
const (
	CodeBadRequest        = 400
	CodeForbidden         = 40301
	CodeNoSubject         = 40401
	CodeNoVersion         = 40402
	CodeNoSchema          = 40403
	CodeSubjectDeleted    = 40404
	CodeSubjectNotDeleted = 40405
	CodeVersionDeleted    = 40406
	CodeVersionNotDeleted = 40407
	CodeNoConfig          = 40408
	CodeNoMode            = 40409
	CodeIncompatible      = 409
	CodeInvalidSchema     = 42201
	CodeInvalidVersion    = 42202
	CodeInvalidConfig     = 42203
	CodeInvalidMode       = 42204
	CodeNotPermitted      = 42205
	CodeReferenced        = 42206
	CodeInvalidSubject    = 42208
	CodeTooLarge          = 42209
	CodeStore             = 50001
	CodeUnavailable       = 50003
)

// SubjectNotFound returns the error for an unknown subject. Some clients match its text instead of its code.
func SubjectNotFound(subject string) error {
	return Errorf(CodeNoSubject, "Subject '%s' not found.", subject)
}

func errInvalidSchema(err error) error {
	return Errorf(CodeInvalidSchema, "Invalid schema: %v", err)
}
