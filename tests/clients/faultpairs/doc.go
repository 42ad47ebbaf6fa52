// Package faultpairs proves that injected faults expose the bugs of applications. Each pair is one small application with and
// without a bug, written with franz-go, the Java client and confluent-kafka. The fault must expose the bug in every run, and
// never fail the correct application.
//
// Every application has to write "order-1" to its output topic exactly once.
package faultpairs
