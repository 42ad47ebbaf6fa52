package acl

import (
	"fmt"
	"slices"
	"strings"
)

// Kafka's names, indexed by code.
var (
	resourceNames   = []string{"UNKNOWN", "ANY", "TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID", "DELEGATION_TOKEN", "USER"}
	patternNames    = []string{"UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"}
	permissionNames = []string{"UNKNOWN", "ANY", "DENY", "ALLOW"}
	operationNames  = []string{
		"UNKNOWN", "ANY", "ALL", "READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "CLUSTER_ACTION", "DESCRIBE_CONFIGS",
		"ALTER_CONFIGS", "IDEMPOTENT_WRITE", "CREATE_TOKENS", "DESCRIBE_TOKENS", "TWO_PHASE_COMMIT",
	}
)

func nameOf(names []string, n int8) string {
	if n < 0 || int(n) >= len(names) {
		return fmt.Sprintf("UNKNOWN(%d)", n)
	}
	return names[n]
}

func (t ResourceType) String() string { return nameOf(resourceNames, int8(t)) }
func (p Pattern) String() string      { return nameOf(patternNames, int8(p)) }
func (p Permission) String() string   { return nameOf(permissionNames, int8(p)) }
func (o Operation) String() string    { return nameOf(operationNames, int8(o)) }

// ParseOperation parses an operation name in any of the forms alter-configs, AlterConfigs and ALTER_CONFIGS.
func ParseOperation(text string) (Operation, bool) {
	n := numberOf(operationNames, text)
	return Operation(n), n > 0
}

// ParseResourceType parses a resource type name in the same forms as ParseOperation.
func ParseResourceType(text string) (ResourceType, bool) {
	n := numberOf(resourceNames, text)
	return ResourceType(n), n > 0
}

func numberOf(names []string, text string) int8 {
	plain := func(s string) string { return strings.ToLower(strings.NewReplacer("_", "", "-", "").Replace(s)) }
	return int8(slices.IndexFunc(names, func(n string) bool { return plain(n) == plain(text) }))
}
