package client_test

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

func TestACLConstantsMatchTheBrokers(t *testing.T) {
	same := func(got, want string) {
		t.Helper()
		if !strings.EqualFold(strings.NewReplacer("_", "", "-", "", " ", "").Replace(got), want) {
			t.Errorf("the broker calls the code of %s %s", want, got)
		}
	}
	for name, code := range map[string]int8{
		"Topic": admin.ResourceTopic, "Group": admin.ResourceGroup, "Cluster": admin.ResourceCluster,
		"TransactionalID": admin.ResourceTransactionalID, "DelegationToken": admin.ResourceDelegationToken, "User": admin.ResourceUser,
	} {
		same(acl.ResourceType(code).String(), name)
	}
	for name, code := range map[string]int8{
		"All": admin.OperationAll, "Read": admin.OperationRead, "Write": admin.OperationWrite, "Create": admin.OperationCreate,
		"Delete": admin.OperationDelete, "Alter": admin.OperationAlter, "Describe": admin.OperationDescribe,
		"ClusterAction": admin.OperationClusterAction, "DescribeConfigs": admin.OperationDescribeConfigs,
		"AlterConfigs": admin.OperationAlterConfigs, "IdempotentWrite": admin.OperationIdempotentWrite,
		"CreateTokens": admin.OperationCreateTokens, "DescribeTokens": admin.OperationDescribeTokens, "TwoPhaseCommit": admin.OperationTwoPhaseCommit,
	} {
		same(acl.Operation(code).String(), name)
	}
}
