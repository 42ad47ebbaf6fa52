// Package metrics checks the dashboard and alert rules in deploy/ against a running broker's /metrics, so that no
// query names a missing metric or label. It also tests client metrics (KIP-714) end to end.
package metrics
