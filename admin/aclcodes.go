package admin

// The resource types of an [ACL], with Kafka's codes.
const (
	ACLResourceTopic           int8 = 2
	ACLResourceGroup           int8 = 3
	ACLResourceCluster         int8 = 4 // Its name is always ACLClusterName.
	ACLResourceTransactionalID int8 = 5
	ACLResourceDelegationToken int8 = 6
	ACLResourceUser            int8 = 7
)

// ACLClusterName is the name of the only resource of type [ACLResourceCluster].
const ACLClusterName = "kafka-cluster"

// The operations of an [ACL], with Kafka's codes.
const (
	ACLOperationAll             int8 = 2
	ACLOperationRead            int8 = 3
	ACLOperationWrite           int8 = 4
	ACLOperationCreate          int8 = 5
	ACLOperationDelete          int8 = 6
	ACLOperationAlter           int8 = 7
	ACLOperationDescribe        int8 = 8
	ACLOperationClusterAction   int8 = 9
	ACLOperationDescribeConfigs int8 = 10
	ACLOperationAlterConfigs    int8 = 11
	ACLOperationIdempotentWrite int8 = 12
	ACLOperationCreateTokens    int8 = 13
	ACLOperationDescribeTokens  int8 = 14
	ACLOperationTwoPhaseCommit  int8 = 15
)
