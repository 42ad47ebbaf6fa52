package apply

import (
	"testing"

	"github.com/barnabas-log/barnabas/admin"
)

// A caller with a certificate does not know its principal, and no caller knows the address that brokers see.
func TestWhoMayDeleteATopic(t *testing.T) {
	onCluster := func(user string, operation int8) admin.ACL {
		return admin.ACL{Resource: admin.ACLResourceCluster, Principal: "User:" + user, Operation: operation}
	}
	onTopic := func(user, host string, deny bool) admin.ACL {
		return admin.ACL{Resource: admin.ACLResourceTopic, Name: "t", Principal: "User:" + user, Host: host, Operation: admin.ACLOperationDelete, Deny: deny}
	}
	existing := []admin.ACL{onCluster("ci", admin.ACLOperationAlter), onCluster("ops", admin.ACLOperationAlter), onCluster("app", admin.ACLOperationDescribe)}
	f := func(name, user string, want [3]int, added ...admin.ACL) {
		t.Helper()
		callers := possibleCallers(user, existing, added)
		possible, certain := deleteRight{topic: "t", existing: existing, added: added}.holders(callers)
		if got := [3]int{len(callers), possible, certain}; got != want {
			t.Errorf("%s: callers, possible and certain holders are %v, want %v", name, got, want)
		}
	}
	f("the SASL user", "ci", [3]int{1, 1, 1}, onTopic("ci", "*", false))
	f("another administrator", "ci", [3]int{1, 0, 0}, onTopic("ops", "*", false))
	f("one of two administrators", "", [3]int{2, 1, 1}, onTopic("ops", "*", false))
	f("a user that is no principal", "token-id", [3]int{2, 1, 1}, onCluster("ops", admin.ACLOperationAll))
	f("no administrator", "", [3]int{2, 0, 0}, onTopic("app", "*", false))
	f("everyone", "", [3]int{2, 2, 2}, onTopic("*", "*", false))
	f("allowed from one address", "ci", [3]int{1, 1, 0}, onTopic("ci", "10.0.0.1", false))
	f("denied from one address", "ci", [3]int{1, 1, 0}, onTopic("ci", "*", false), onTopic("*", "10.0.0.1", true))
}
