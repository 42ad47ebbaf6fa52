package interbroker

import (
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// EnvelopePayload returns the payload of an Envelope response.
func EnvelopePayload(resp wire.Response, err error) ([]byte, error) {
	r, err := peers.As[*wire.EnvelopeResponse](resp, err)
	if err != nil {
		return nil, err
	}
	if r.ErrorCode != 0 {
		return nil, wire.ErrorCode(r.ErrorCode)
	}
	return r.ResponseData, nil
}
