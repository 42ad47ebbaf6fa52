// Package mirroring tests mirrors between two simulated clusters, in virtual time.
package mirroring
