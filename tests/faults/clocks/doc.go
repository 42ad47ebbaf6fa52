// Package clocks runs clusters of real processes in which one node's clock is wrong.
package clocks
