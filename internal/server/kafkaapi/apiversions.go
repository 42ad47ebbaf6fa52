package kafkaapi

import (
	"regexp"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/wire"
)

// versionsHandler serves ApiVersions.
type versionsHandler struct {
	*nodeView
	responder  *responder
	peers      *peerPolicy
	clusterTLS *clustertls.Manager
	cluster    Cluster
	apis       []operation // See supportedAPIs.
}

// softwareName is what KIP-511 allows as a client's name and version.
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// serveApiVersions returns the supported API versions. An unsupported request version gets a version 0 response, so
// that the client can retry.
func (h *versionsHandler) serveApiVersions(c *call) {
	op := h.apis[slices.IndexFunc(h.apis, func(o operation) bool { return o.key == c.Key })]
	if c.Version < op.min || c.Version > op.max {
		r := wire.NewApiVersionsResponse()
		r.ErrorCode = int16(wire.UnsupportedVersion)
		v := wire.Extend(&r.ApiKeys)
		v.ApiKey, v.MinVersion, v.MaxVersion = int16(c.Key), op.min, op.max
		h.responder.replyIn(c, 0, r)
		return
	}
	q := wire.NewApiVersionsRequest()
	if err := q.ReadFrom(&c.conn.reader, c.Version); err != nil {
		h.responder.malformed(c.response, c.RequestHeader, err)
		return
	}
	// As in Kafka, a client that has to authenticate gets one response before the handshake, and none during the exchange.
	switch l := c.conn.sasl; {
	case l != nil && l.exchange != nil:
		l.failed = true
		h.responder.reply(c, &wire.ApiVersionsResponse{ErrorCode: int16(wire.IllegalSaslState), FinalizedFeaturesEpoch: -1})
	case l != nil && !l.authenticated && l.sentVersions:
		h.responder.malformed(c.response, c.RequestHeader, errUnknownClient)
	default:
		h.responder.reply(c, h.apiVersions(c, q))
	}
}

func (h *versionsHandler) apiVersions(c *call, q *wire.ApiVersionsRequest) wire.Response {
	r := wire.NewApiVersionsResponse()
	if rejected := h.checkClientSoftware(c, q); rejected != wire.None {
		r.ErrorCode = int16(rejected)
		return r
	}
	if c.conn.sasl != nil {
		c.conn.sasl.sentVersions = true
	}
	for _, op := range h.apis {
		if !h.peers.isAdvertised(c.conn, &op) {
			continue
		}
		v := wire.Extend(&r.ApiKeys)
		v.ApiKey, v.MinVersion, v.MaxVersion = int16(op.key), op.min, op.max
		if op.key == wire.ProduceKey {
			// Version 0 is not supported, but librdkafka disables compression unless it is advertised (KAFKA-18659).
			v.MinVersion = 0
		}
	}
	if c.Version >= 3 {
		h.features(c, r)
	}
	return r
}

// checkClientSoftware validates the client's software name and version, and then the cluster and node that it expects.
func (h *versionsHandler) checkClientSoftware(c *call, q *wire.ApiVersionsRequest) wire.ErrorCode {
	if c.Version < 3 {
		return wire.None
	}
	if !softwareName.MatchString(q.ClientSoftwareName) || !softwareName.MatchString(q.ClientSoftwareVersion) {
		return wire.InvalidRequest
	}
	c.conn.setSoftware(q)
	c.meter.SetLibrary(q.ClientSoftwareName, q.ClientSoftwareVersion)
	if c.Version < 5 {
		return wire.None
	}
	return h.checkExpectedBroker(q)
}

// checkExpectedBroker checks that this is the broker that the client expects to have reached (KIP-1242).
func (h *versionsHandler) checkExpectedBroker(q *wire.ApiVersionsRequest) wire.ErrorCode {
	switch {
	case q.ClusterID == nil && q.NodeID == -1:
		return wire.None
	case q.ClusterID == nil || q.NodeID == -1:
		return wire.InvalidRequest
	case *q.ClusterID != h.clusterID || q.NodeID != int32(h.self):
		return wire.RebootstrapRequired
	}
	return wire.None
}

func (h *versionsHandler) features(c *call, r *wire.ApiVersionsResponse) {
	image := h.image()
	r.FinalizedFeaturesEpoch = int64(image.End()) - 1
	kraft := controller.KRaft()
	features := append(controller.Features(), kraft)
	step := h.clusterTLS.Step()
	if step > clustertls.Plain {
		features = append(features, controller.Feature{Name: clustertls.Feature, Max: int16(clustertls.RejectPlain)},
			controller.Feature{Name: clustertls.RotationFeature, Max: int16(clustertls.RejectOldKey)})
	}
	for _, f := range features {
		if c.Version >= 4 || f.Min > 0 { // Older clients refuse a minimum of 0 (KAFKA-17011).
			x := wire.Extend(&r.SupportedFeatures)
			x.Name, x.MinVersion, x.MaxVersion = f.Name, f.Min, f.Max
		}
		level := image.Feature(f.Name)
		if f.Name == clustertls.Feature { // Report the effective level: cluster.key takes precedence over the metadata.
			level = int16(step)
		}
		if f.Name == kraft.Name && hasVoters(h.cluster) { // The level of kraft.version is in the quorum's control records, not in the image.
			level = kraft.Max
		}
		if level > 0 {
			y := wire.Extend(&r.FinalizedFeatures)
			y.Name, y.MinVersionLevel, y.MaxVersionLevel = f.Name, level, level
		}
	}
}
