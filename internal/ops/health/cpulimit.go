package health

import "fmt"

// CPULimitAdvice says what to do about [Cluster.CPULimitWarnings].
const CPULimitAdvice = "raise the limit (Docker's --cpus, a pod's resources.limits.cpu, systemd's CPUQuota), or lower the load"

// CPULimitWarnings names the brokers that their CPU limits slow down. They are not among the problems, because the
// rolling restart that raises the limit waits until there are none.
func (h *Cluster) CPULimitWarnings() (warnings []string) {
	for _, n := range h.Nodes {
		if t := n.CPUThrottling; t != nil {
			warnings = append(warnings, fmt.Sprintf("node %d is throttled by its CPU limit of %.4g, in %d%% of recent scheduler periods", n.ID, t.LimitCores, t.Percent))
		}
	}
	return warnings
}
