// Package embedded runs a broker in-process as a third-party program would, with an unmodified Kafka client.
package embedded
