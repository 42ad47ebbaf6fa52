// Package mirror holds what the parts of cluster mirroring share: the operator's commands, and the comparison of records.
//
// The active controller runs package control, which executes the commands and copies topics, settings and group offsets.
// Every broker runs package leaders, which fetches the mirror partitions that it leads. Package copystate decides what
// those leaders fetch and append.
//
// Its tests are in internal/test/mirroring.
package mirror
