// Package descriptors runs a broker with a limit of 400 file descriptors, and more partitions and segments than
// that.
package descriptors
