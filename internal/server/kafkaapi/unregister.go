package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// unregisterBroker removes the registration of a decommissioned broker (KIP-500).
func (h *quorumHandler) unregisterBroker(c *call, q *wire.UnregisterBrokerRequest) wire.Response {
	r := wire.NewUnregisterBrokerResponse()
	id := model.NodeID(q.BrokerID)
	err := h.controller.propose(c, configTimeoutMillis, func(image *metadata.Image) ([]metadata.Record, error) {
		if err := controller.CheckDrained(image, id, int(q.IfReplicasBelow)); err != nil {
			return nil, err
		}
		return h.rules.Unregister(image, id)
	})
	r.ErrorCode, r.ErrorMessage = h.responder.codeOf(err, c), message(err)
	return r
}

// unregisterController removes the registration of a decommissioned controller-only node.
func (h *quorumHandler) unregisterController(c *call, q *wire.UnregisterControllerRequest) wire.Response {
	r := wire.NewUnregisterControllerResponse()
	err := h.controller.propose(c, configTimeoutMillis, func(image *metadata.Image) ([]metadata.Record, error) {
		return h.rules.UnregisterController(image, model.NodeID(q.ControllerID))
	})
	r.ErrorCode, r.ErrorMessage = h.responder.codeOf(err, c), message(err)
	return r
}
