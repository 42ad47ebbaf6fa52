// Package busy runs many different operations against one broker concurrently and requires all of them to complete,
// so that a deadlock shows up as a timeout. With BARNABAS_SLOW it runs for minutes instead of seconds.
package busy
