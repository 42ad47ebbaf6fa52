package admin

// The resource types of an [ACL], with Kafka's codes.
const (
	ResourceTopic           int8 = 2
	ResourceGroup           int8 = 3
	ResourceCluster         int8 = 4 // Its name is always ClusterName.
	ResourceTransactionalID int8 = 5
	ResourceDelegationToken int8 = 6
	ResourceUser            int8 = 7
)

// ClusterName is the name of the only resource of type [ResourceCluster].
const ClusterName = "kafka-cluster"

// The operations of an [ACL], with Kafka's codes.
const (
	OperationAll             int8 = 2
	OperationRead            int8 = 3
	OperationWrite           int8 = 4
	OperationCreate          int8 = 5
	OperationDelete          int8 = 6
	OperationAlter           int8 = 7
	OperationDescribe        int8 = 8
	OperationClusterAction   int8 = 9
	OperationDescribeConfigs int8 = 10
	OperationAlterConfigs    int8 = 11
	OperationIdempotentWrite int8 = 12
	OperationCreateTokens    int8 = 13
	OperationDescribeTokens  int8 = 14
	OperationTwoPhaseCommit  int8 = 15
)
