package broker

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
)

// findings is [lifecycle.Options.Findings].
func (b *Broker) findings() (all []health.NodeFinding) {
	if found := b.certificateFindings.Load(); found != nil {
		all = append(all, *found...)
	}
	return all
}

// checkCertificates may read files, so heartbeats use its last result.
func (b *Broker) checkCertificates() (found []health.NodeFinding) {
	keystores, now := b.keystores(), b.opts.Now()
	for _, listener := range slices.Sorted(maps.Keys(keystores)) {
		where := fmt.Sprintf("listener %s of node %d", listener, b.NodeID())
		for _, list := range keystores[listener].Revocations().Expired(now) {
			found = append(found, health.NodeFinding{
				Kind: health.RevocationListExpired, Remedy: "replace the file in ssl.crl.location with the CA's current list",
				Text: fmt.Sprintf("the revocation list of %q on %s expired at %s", list.Issuer(), where, list.NextUpdate.Format(time.RFC3339)),
			})
		}
		for _, c := range keystores[listener].Chains() {
			if keystore.IsExpiring(c, now) {
				found = append(found, health.NodeFinding{
					Kind: health.CertificateExpires, Remedy: "replace the keystore file",
					Text: fmt.Sprintf("the certificate of %q on %s is valid only until %s", c.Subject, where, c.NotAfter.Format(time.RFC3339)),
				})
			}
		}
	}
	return found
}
