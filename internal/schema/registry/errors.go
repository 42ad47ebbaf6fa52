package registry

import "github.com/barnabas-log/barnabas/internal/web/gateway"

// The error codes of Confluent's API.
const (
	codeBadRequest        = 400
	codeForbidden         = 40301
	codeNoSubject         = 40401
	codeNoVersion         = 40402
	codeNoSchema          = 40403
	codeSubjectDeleted    = 40404
	codeSubjectNotDeleted = 40405
	codeVersionDeleted    = 40406
	codeVersionNotDeleted = 40407
	codeNoConfig          = 40408
	codeNoMode            = 40409
	codeIncompatible      = 409
	codeInvalidSchema     = 42201
	codeInvalidVersion    = 42202
	codeInvalidConfig     = 42203
	codeInvalidMode       = 42204
	codeNotPermitted      = 42205
	codeReferenced        = 42206
	codeInvalidSubject    = 42208
	codeTooLarge          = 42209
	codeStore             = 50001
	codeUnavailable       = 50003
)

// errNoSubject returns the error for an unknown subject. Some clients match its text instead of its code.
func errNoSubject(subject string) error {
	return gateway.Errorf(codeNoSubject, "Subject '%s' not found.", subject)
}

func errInvalidSchema(err error) error {
	return gateway.Errorf(codeInvalidSchema, "Invalid schema: %v", err)
}
