// Package manual follows the README and the task pages of docs/operating: it runs their commands in order against
// real clusters, and compares the output with what the pages show. Each test has its own network, in which the pages'
// addresses and host names exist.
package manual
