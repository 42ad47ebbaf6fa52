// Package outage tests elections after several replicas have failed, on real processes. It compares which partitions take
// records with what Apache Kafka does, and runs the command that status recommends for each reason to wait.
//
// With -record, the comparison runs on three Kafka nodes instead, and rewrites testdata/kafka.txt.
package outage
