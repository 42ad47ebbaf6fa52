// Package mixed runs Barnabas and Apache Kafka nodes in one cluster. Each kind joins the other's cluster, leads and
// replicates partitions, and is killed and restarted, while a ledger is written and read.
package mixed
