// Package simulation runs whole brokers in virtual time, with in-memory connections and disks. It crashes them and
// checks the recovered state against a model of what was acknowledged. It is only for tests.
package simulation
