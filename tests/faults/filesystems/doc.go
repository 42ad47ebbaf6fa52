// Package filesystems runs brokers on real mounts of the supported file systems, and under seccomp filters. It also checks
// that what package vfs reports about each file system is what the kernel does.
package filesystems
