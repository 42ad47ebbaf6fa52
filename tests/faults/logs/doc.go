// Package logs takes logs, segments and nodes away from real broker processes, and puts them back, as an operator might.
package logs
