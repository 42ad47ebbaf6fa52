// Package iosched decides when large reads and writes may go to a disk, so that the small writes that producers wait for
// do not queue behind them. It performs no I/O itself, and knows nothing of files or logs.
//
// A device serves its queue in order, so priorities work only if that queue is short. A [Scheduler] therefore admits
// a limited number of bytes at a time, the window, and keeps the rest waiting in its own queues, one for each [Class].
//
//   - [Live] I/O is never queued. Its owner only reports how long it took.
//   - While there is live I/O, the window starts at one [Piece]. It grows as long as live writes and the other
//     requests take at most 40% longer than with a single piece, and shrinks when they take longer. No setting or benchmark
//     describes the disk: the window returns to a single piece now and then, to measure those latencies again.
//   - A second after the last live write, the window is [MaxWindow], which keeps any disk busy.
//   - The classes that are waiting share the window by weight (start-time fair queueing: Goyal, Vin and Cheng, 1996). None
//     starves, and a class that is alone gets everything.
//   - Producers that do not wait for a sync have no live I/O. Beside them, the window is what the disk transfers in
//     a few milliseconds, and a [Yielder] makes long-running work pause.
//   - The kernel's own writeback bypasses the window. [Scheduler.WantsCanary] says when to make the kernel throttle it.
//
// The decisions are made by a state machine without a clock or a lock, which Scheduler drives. It has no goroutine or timer.
package iosched
