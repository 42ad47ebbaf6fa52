// Package model defines the basic types that all other packages share: offsets, epochs, node ids, topic ids and
// partitions.
package model
