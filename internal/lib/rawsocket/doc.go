// Package rawsocket reads and writes TCP connections without telling Go's scheduler about the system calls.
//
// The first ordinary system call of an idle process wakes the runtime's monitor thread, in case the call blocks. That
// thread then polls every 20 µs until the process is idle again, which causes half of the context switches of a lightly
// loaded node. Go's sockets never block, so their calls need no monitor. The work between them does, and a timer wakes it
// for that.
package rawsocket
