package vfs

// KeepOwner is like OS, for commands that change another user's data directory. If root runs them, each new file and directory
// gets the owner of the directory that it is in, so that the broker can still open it.
type KeepOwner struct{ OS }
