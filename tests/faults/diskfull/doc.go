// Package diskfull fills a small real file system under a broker: produce requests are rejected, everything else
// keeps working, and freed space is used without a restart. The file system is a tmpfs in the test's own mount
// namespace, which needs root. CI always runs it.
package diskfull
