package kafkaapi

// responder sends responses, at once or when a coordinator has finished. It charges the request quota and counts each
// response.
type responder struct {
	*nodeView
	auditor  *auditor
	peers    *peerPolicy
	stats    *Stats
	throttle *throttle
}
