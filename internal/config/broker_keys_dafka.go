package config

// dafkaRows declares the broker settings for the Dafka bridge.
func dafkaRows() []row {
	return []row{
		{
			"dafka.config", String, null, notEmpty, readOnly | ours, works,
			"Dafka configuration file in ZPL, with the tower addresses, listen address and keys. If unset, Dafka's defaults apply.",
		},
		{
			"dafka.enable", Boolean, "false", nil, readOnly | ours, works,
			"Makes this broker a store in a Dafka mesh: records of Dafka producers are stored in topics, and topics with dafka.publish are published. In a cluster, set it on every broker.",
		},
		{
			"dafka.max.partitions", Int, "10000", atLeast(1), readOnly | ours, works,
			"Maximum total number of partitions assigned to Dafka producers. Records of further producers are neither stored nor acknowledged.",
		},
		{
			"dafka.principal", String, null, notEmpty, readOnly | ours, works,
			"Principal whose ACLs apply to the Dafka mesh, such as User:mesh. A cluster with an authorizer needs it. If it is unset on a single node, ACLs do not restrict the mesh.",
		},
	}
}
