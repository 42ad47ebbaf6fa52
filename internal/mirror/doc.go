// Package mirror has what the parts of cluster mirroring share: the commands of operators, and the comparison of records.
//
// The active controller runs package control, which executes the commands and copies topics, settings and group offsets.
// Every broker runs package leaders, which fetches the partitions that it leads as package copystate decides.
package mirror
