// Package vfs abstracts the disk behind FS and File, with three implementations. [OS] is the operating system.
// [Mem] is in memory and simulates crashes: a crash clone has lost a random part of the unsynced data. [Faulty]
// wraps another FS and fails or blocks the operations that a test chooses.
//
// The package knows nothing of the files' contents.
//
// Callers may rely on the following guarantees and no more, which the test implementations enforce:
//
//   - File.Sync makes a file's data and size durable, but not its directory entry.
//   - FS.SyncDir makes the entries of one directory durable: creations, renames and removals. Until then, each may
//     or may not survive a crash. Operations on one name keep their order; those on different names do not.
//   - Rename is atomic: after a crash the new name refers to the old file or the new one.
//   - An unsynced write may survive whole, in part (by 512-byte sectors, in any order) or not at all. The file's
//     size survives independently of it.
//   - After a failed sync, the data may be readable without being on the disk, even in the next process. A later sync
//     does not write it. Only writing it again does ([ErrWriteback]).
package vfs
