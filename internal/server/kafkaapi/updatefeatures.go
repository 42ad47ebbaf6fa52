package kafkaapi

import (
	"errors"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/wire"
)

// featuresMillis is the minimum timeout for committing a feature change. Kafka ignores the request's timeout.
const featuresMillis = 30_000

// updateFeatures changes feature levels atomically (KIP-584).
func (s *session) updateFeatures(c *call, q *wire.UpdateFeaturesRequest) wire.Response {
	updates := make([]controller.FeatureUpdate, len(q.FeatureUpdates))
	for i, u := range q.FeatureUpdates {
		updates[i] = controller.FeatureUpdate{Name: strings.Clone(u.Feature), Level: u.MaxVersionLevel, Type: controller.UpgradeType(u.UpgradeType)}
	}
	if err := s.changeFeatures(q, updates); err != nil {
		return s.featureUpdateFailed(c, err)
	}
	r := wire.NewUpdateFeaturesResponse()
	if r.ErrorMessage = nil; c.Version > 1 {
		return r
	}
	var seen keyIndex[string]
	for i := range q.FeatureUpdates {
		if _, isNew := seen.at(q.FeatureUpdates[i].Feature); isNew {
			x := wire.Extend(&r.Results)
			x.Feature, x.ErrorMessage = q.FeatureUpdates[i].Feature, new("NONE") // Kafka returns this text on success.
		}
	}
	return r
}

func (s *session) featureUpdateFailed(c *call, err error) wire.Response {
	r := wire.NewUpdateFeaturesResponse()
	r.ErrorCode, r.ErrorMessage = s.codeOf(err, c), message(err)
	if errors.Is(err, wire.InvalidUpdateVersion) {
		r.ErrorMessage = truncateMessage("The update failed for all features since the following feature had an error: " + err.Error())
	}
	return r
}

// checkFeatureUpdates makes the checks that the receiving node cannot leave to the controller. During a rolling upgrade
// the controller may run a release that accepts any level for share groups and streams groups.
func (s *session) checkFeatureUpdates(c *call, q *wire.UpdateFeaturesRequest) wire.Response {
	if s.mustForward(c) {
		image := s.opts.Metadata.Image()
		for _, u := range q.FeatureUpdates {
			if err := controller.CheckRollingUpgrade(image, controller.FeatureUpdate{Name: u.Feature, Level: u.MaxVersionLevel}); err != nil {
				return s.featureUpdateFailed(c, err)
			}
		}
	}
	return s.checkCallerKeepsAccess(c, q)
}

func (s *session) changeFeatures(q *wire.UpdateFeaturesRequest, updates []controller.FeatureUpdate) error {
	if len(updates) == 1 && updates[0].Name == clustertls.Feature && s.opts.Cluster != nil {
		return s.secure(updates[0], q.ValidateOnly)
	}
	return s.propose(max(q.TimeoutMs, featuresMillis), func(image *metadata.Image) ([]metadata.Record, error) {
		records, err := s.opts.Rules.UpdateFeatures(image, updates)
		if q.ValidateOnly {
			records = nil
		}
		return records, err
	})
}

// secure changes the cluster TLS feature. Unlike other features, it needs every node to confirm each intermediate
// level.
func (s *session) secure(u controller.FeatureUpdate, dry bool) error {
	image, err := s.controllerImage(featuresMillis)
	if err != nil {
		return err
	}
	to, at := clustertls.Step(u.Level), image.Feature(u.Name)
	switch {
	case to < clustertls.Plain || to > clustertls.RejectPlain:
		return invalidRequest("Feature %s has the levels %d to %d.", u.Name, clustertls.Plain, clustertls.RejectPlain)
	case u.Level < at && u.Type != controller.SafeDowngrade && u.Type != controller.UnsafeDowngrade:
		return invalidRequest("Feature %s is at level %d: a lower one is a downgrade.", u.Name, at)
	}
	began := s.opts.Now()
	defer func() { s.call.idle += s.opts.Now().Sub(began) }()
	return s.opts.Cluster.Secure(s.ctx, to, dry)
}

// checkCallerKeepsAccess rejects a request to secure the cluster if it arrives on the listener that would then serve only
// nodes. The request itself shows that clients use that listener.
func (s *session) checkCallerKeepsAccess(c *call, q *wire.UpdateFeaturesRequest) wire.Response {
	secures := len(q.FeatureUpdates) == 1 && q.FeatureUpdates[0].Feature == clustertls.Feature && q.FeatureUpdates[0].MaxVersionLevel == int16(clustertls.RejectPlain)
	if !secures || c.envelope != nil || s.listener != s.interBrokerListener.Name || !s.claimsNode() {
		return nil
	}
	r := wire.NewUpdateFeaturesResponse()
	r.ErrorCode = int16(wire.InvalidRequest)
	r.ErrorMessage = truncateMessage("Listener " + s.listener + " would serve nodes alone: move its clients to another one, and ask there.")
	return r
}
