// Package ports keeps a TCP port for a server that is not listening at the moment.
package ports
