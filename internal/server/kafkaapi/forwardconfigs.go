package kafkaapi

import (
	"cmp"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/wire"
)

// forwardConfigs forwards the config changes of one request, each for a distinct resource, to the active controller
// and returns their results. It returns false if there is no controller.
func (h *configHandler) forwardConfigs(c *call, changes []controller.ConfigChange, validateOnly bool) ([]error, bool) {
	resp, ok := h.controller.forwardOwn(c, c.RequestHeader, configsRequest(changes, validateOnly), forwardTimeout)
	if !ok {
		return nil, false
	}
	errs := make([]error, 0, len(changes))
	switch a := resp.(type) {
	case *wire.AlterConfigsResponse:
		for _, x := range a.Responses {
			errs = append(errs, remoteError(x.ErrorCode, x.ErrorMessage))
		}
	case *wire.IncrementalAlterConfigsResponse:
		for _, x := range a.Responses {
			errs = append(errs, remoteError(x.ErrorCode, x.ErrorMessage))
		}
	}
	return errs, len(errs) == len(changes)
}

// configsRequest builds the request that applies changes.
func configsRequest(changes []controller.ConfigChange, validateOnly bool) wire.Request {
	if changes[0].Replace {
		q := wire.NewAlterConfigsRequest()
		q.ValidateOnly = validateOnly
		for i := range changes {
			x := wire.Extend(&q.Resources)
			x.ResourceType, x.ResourceName = int8(changes[i].Resource.Type), changes[i].Resource.Name
			for j := range changes[i].Keys {
				k := &changes[i].Keys[j]
				y := wire.Extend(&x.Configs)
				y.Name, y.Value = k.Name, &k.Value
			}
		}
		return q
	}
	q := wire.NewIncrementalAlterConfigsRequest()
	q.ValidateOnly = validateOnly
	for i := range changes {
		x := wire.Extend(&q.Resources)
		x.ResourceType, x.ResourceName = int8(changes[i].Resource.Type), changes[i].Resource.Name
		for j := range changes[i].Keys {
			k := &changes[i].Keys[j]
			y := wire.Extend(&x.Configs)
			y.Name, y.ConfigOperation, y.Value = k.Name, int8(k.Op), &k.Value
		}
	}
	return q
}

// remoteError converts an error code and message from another node into an error.
func remoteError(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return &controller.Rejection{Cause: wire.ErrorCode(code), Message: *cmp.Or(message, new(string))}
}
