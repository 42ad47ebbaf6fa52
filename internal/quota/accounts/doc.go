// Package accounts counts what each client does on a node, in bounded memory. Quotas, the fair sharing of the CPU and
// the report of the node's clients all use these accounts.
//
// Accounts form a tree of three levels: user, application and client id. An [Account] lives as long as it has
// connections, and for a while after that. When it is evicted, its counts pass to the account above it, so a client that
// uses a new id for each connection stays visible as a whole.
//
// Each connection counts in its own [Meter], which passes the counts on about once a second. Requests therefore take no
// lock that other connections use, unless a quota applies.
//
// Locks are taken in the order Meter, Table, Account. The package must not depend on requests, sockets or how a client is
// delayed.
package accounts
