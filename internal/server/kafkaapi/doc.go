// Package kafkaapi implements the broker's request handlers. Files are named after their APIs. A handler validates,
// translates and delegates. The package holds the only mapping from errors to Kafka error codes, and the fetch
// session cache. It does not deal with files, sockets or Raft.
package kafkaapi
