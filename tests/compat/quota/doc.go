// Package quota tests quotas from outside: a client gets the rate that its quota allows, and other clients are
// unaffected. It also compares throttle times with those of Kafka's own classes.
package quota
