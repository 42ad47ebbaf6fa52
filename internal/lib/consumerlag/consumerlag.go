// Package consumerlag defines consumer lag, so that the command line, the console, the HTTP API and the metrics agree
// on it. It does not know where offsets come from.
package consumerlag

// Of returns the lag of a group that resumes a partition at the offset next, and how many offsets were deleted before
// the group had read them. start is the log start offset, and end the high watermark.
//
// next is negative if the group has not committed an offset. The whole log then counts as lag: a broker cannot tell a
// member that hangs before its first commit from one that has skipped the existing records.
func Of[Offset ~int64](next, start, end Offset) (lag, missed int64) {
	if next >= 0 {
		missed = int64(max(0, start-next))
	}
	return int64(max(0, end-max(next, start))), missed
}
