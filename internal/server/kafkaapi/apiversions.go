package kafkaapi

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/wire"
)

// softwareName is what KIP-511 allows as a client's name and version.
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// serveApiVersions returns the supported API versions. An unsupported request version gets a version 0 response, so
// that the client can retry.
func (s *session) serveApiVersions(c *call) {
	api, _ := wire.LookupAPI(c.Key)
	if !api.Supports(c.Version) {
		r := wire.NewApiVersionsResponse()
		r.ErrorCode = int16(wire.UnsupportedVersion)
		v := wire.Extend(&r.ApiKeys)
		v.ApiKey, v.MinVersion, v.MaxVersion = int16(c.Key), api.MinVersion, api.MaxVersion
		s.replyIn(c, 0, r)
		return
	}
	q := wire.NewApiVersionsRequest()
	if err := q.ReadFrom(&s.reader, c.Version); err != nil {
		s.malformed(c.response, c.RequestHeader, err)
		return
	}
	// As in Kafka, a client that has to authenticate gets one response before the handshake, and none during the exchange.
	switch l := s.sasl; {
	case l != nil && l.exchange != nil:
		l.failed = true
		s.reply(c, &wire.ApiVersionsResponse{ErrorCode: int16(wire.IllegalSaslState), FinalizedFeaturesEpoch: -1})
	case l != nil && !l.authenticated && l.sentVersions:
		s.malformed(c.response, c.RequestHeader, errUnknownClient)
	default:
		s.reply(c, s.apiVersions(c, q))
	}
}

func (s *session) apiVersions(c *call, q *wire.ApiVersionsRequest) wire.Response {
	r := wire.NewApiVersionsResponse()
	if rejected := s.checkClientSoftware(c, q); rejected != wire.None {
		r.ErrorCode = int16(rejected)
		return r
	}
	if s.sasl != nil {
		s.sasl.sentVersions = true
	}
	for _, op := range slices.SortedFunc(slices.Values(operations()), byKey) {
		if !s.isAdvertised(&op) {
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
		s.features(c, r)
	}
	return r
}

func byKey(a, b operation) int { return cmp.Compare(a.key, b.key) }

// checkClientSoftware validates the client's software name and version, and then the cluster and node that it expects.
func (s *session) checkClientSoftware(c *call, q *wire.ApiVersionsRequest) wire.ErrorCode {
	if c.Version < 3 {
		return wire.None
	}
	if !softwareName.MatchString(q.ClientSoftwareName) || !softwareName.MatchString(q.ClientSoftwareVersion) {
		return wire.InvalidRequest
	}
	s.setSoftware(q)
	if c.Version < 5 {
		return wire.None
	}
	return s.checkExpectedBroker(q)
}

// checkExpectedBroker checks that this is the broker that the client expects to have reached (KIP-1242).
func (s *session) checkExpectedBroker(q *wire.ApiVersionsRequest) wire.ErrorCode {
	switch {
	case q.ClusterID == nil && q.NodeID == -1:
		return wire.None
	case q.ClusterID == nil || q.NodeID == -1:
		return wire.InvalidRequest
	case *q.ClusterID != s.opts.ClusterID || q.NodeID != int32(s.opts.Self):
		return wire.RebootstrapRequired
	}
	return wire.None
}

func (s *session) features(c *call, r *wire.ApiVersionsResponse) {
	image := s.opts.Metadata.Image()
	r.FinalizedFeaturesEpoch = int64(image.End()) - 1
	kraft := controller.KRaft()
	features := append(controller.Features(), kraft)
	step := s.opts.ClusterTLS.Step()
	if step > clustertls.Plain {
		features = append(features, controller.Feature{Name: clustertls.Feature, Max: int16(clustertls.RejectPlain)})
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
		if f.Name == kraft.Name && s.hasVoters() { // The level of kraft.version is in the quorum's control records, not in the image.
			level = kraft.Max
		}
		if level > 0 {
			y := wire.Extend(&r.FinalizedFeatures)
			y.Name, y.MinVersionLevel, y.MaxVersionLevel = f.Name, level, level
		}
	}
}
