//go:build !race || !ranked

package backup

// iterations is the cost of a new key. Each backup records its own.
const iterations = recommendedIterations
