// Package controller holds the controller's logic: it takes an image and a command and returns metadata records. It
// is pure, with ids from an injected random source, and does not know how records are replicated.
//
// A command is a client operation or a wire request from another node. Partition changes go through a partitionUpdate,
// which derives the leader, the eligible leader replicas (KIP-966) and the completion of reassignments. Liveness
// and LogReports keep state between commands, both from broker heartbeats.
//
// Error messages match Kafka's, because tools display and match them.
package controller
