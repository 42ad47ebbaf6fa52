// Package compaction makes a real broker process compact more keys than fit into its offset map.
//
// It must not depend on how compaction is implemented.
package compaction
