// Package zmtp tests our ZMTP against libzmq, the reference implementation. A small C program, built here with gcc,
// publishes and subscribes at the other end.
package zmtp
