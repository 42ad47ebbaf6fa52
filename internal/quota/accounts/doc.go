// Package accounts counts what each client does on a node, by user and client id, in bounded memory.
//
// It must not depend on requests, sockets or how a client is delayed.
package accounts
