//go:build race && ranked

package backup

// iterations is lower in tests under the race detector, where a key would take longer than a broker may take to stop.
const iterations = recommendedIterations / 100
