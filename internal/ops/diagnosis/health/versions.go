package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// MixedVersions says which brokers run which release, or returns "" if all that have reported run the same one. That is
// normal during a rolling upgrade, so it is neither a problem nor a warning.
func (h *Cluster) MixedVersions() string {
	brokers := map[string][]string{}
	for _, n := range h.Nodes {
		if n.Version != "" {
			brokers[n.Version] = append(brokers[n.Version], fmt.Sprint(n.ID))
		}
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(brokers)) {
		parts = append(parts, fmt.Sprintf("%s on %s", phrase.Printable(version), strings.Join(brokers[version], ", ")))
	}
	return phrase.If(len(parts) > 1, "Brokers run different versions: "+strings.Join(parts, "; ")+".")
}
