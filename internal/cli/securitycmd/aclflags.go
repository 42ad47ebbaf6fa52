package securitycmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

// aclFlags select ACLs with the flags of rpk and kafka-acls. They stand for every combination of their values.
type aclFlags struct {
	allowUsers, denyUsers, allowHosts, denyHosts []string
	operations                                   []string
	topics, groups, transactionalIDs             []string
	cluster, producer, consumer                  bool
	pattern                                      string
}

func (f *aclFlags) add(cmd *cobra.Command, connection *connect.Flags) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.allowUsers, "allow-principal", nil, "allow this `user`; may be repeated")
	flags.StringArrayVar(&f.denyUsers, "deny-principal", nil, "deny this `user`; may be repeated")
	flags.StringSliceVar(&f.allowHosts, "allow-host", nil, "allow only clients from these `addresses` or networks")
	flags.StringSliceVar(&f.denyHosts, "deny-host", nil, "deny only clients from these `addresses` or networks")
	flags.StringSliceVar(&f.operations, "operation", nil, "`operations`, such as read,describe or all")
	flags.StringSliceVar(&f.topics, "topic", nil, "`names` of topics, or '*'")
	flags.StringSliceVar(&f.groups, "group", nil, "`names` of groups, or '*'")
	flags.StringSliceVar(&f.transactionalIDs, "transactional-id", nil, "transactional `ids`, or '*'")
	flags.StringVar(&f.pattern, "resource-pattern-type", "literal", "literal, or prefixed for all names that start with the given ones")
	flags.BoolVar(&f.producer, "producer", false, "the operations of a producer: write, describe and create on the topics")
	flags.BoolVar(&f.consumer, "consumer", false, "the operations of a consumer: read and describe on the topics, read on the groups")
	// This flag shadows the --cluster flag that selects an entry of the clusters file. That one stays available as
	// --cluster=NAME.
	flags.BoolFunc("cluster", "the cluster as a resource; to choose a cluster from the clusters file, use --cluster=NAME", func(value string) error {
		if value == "true" {
			f.cluster = true
			return nil
		}
		return connection.FlagSet.Set("cluster", value)
	})
	cmdline.CompleteFlag(cmd, "resource-pattern-type", cmdline.Words("literal", "prefixed"))
}

// bindings returns the ACLs that the flags describe.
func (f *aclFlags) bindings() (all []acl.Binding, _ error) {
	pattern, known := map[string]acl.Pattern{"literal": acl.Literal, "prefixed": acl.Prefixed}[strings.ToLower(f.pattern)]
	switch {
	case !known:
		return nil, misuse.Errorf("--resource-pattern-type %q: want literal or prefixed", f.pattern)
	case len(f.allowUsers)+len(f.denyUsers) == 0:
		return nil, misuse.Errorf("missing user: want --allow-principal or --deny-principal")
	case len(f.allowHosts) > 0 && len(f.allowUsers) == 0 || len(f.denyHosts) > 0 && len(f.denyUsers) == 0:
		return nil, misuse.Errorf("--allow-host requires --allow-principal, and --deny-host requires --deny-principal")
	case (f.producer || f.consumer) == (len(f.operations) > 0):
		return nil, misuse.Errorf("want either --operation, or --producer or --consumer")
	case (f.producer || f.consumer) && len(f.topics) == 0 || f.consumer && len(f.groups) == 0:
		return nil, misuse.Errorf("--producer requires --topic, and --consumer requires --topic and --group")
	}
	grants, err := f.grants(pattern)
	if err != nil {
		return nil, err
	}
	allowed, err := forPrincipals(grants, acl.Allow, f.allowUsers, f.allowHosts)
	if err != nil {
		return nil, err
	}
	denied, err := forPrincipals(grants, acl.Deny, f.denyUsers, f.denyHosts)
	return append(allowed, denied...), err
}

// grants returns an ACL without a principal for each resource and operation.
func (f *aclFlags) grants(pattern acl.Pattern) (grants []acl.Binding, _ error) {
	names := map[acl.ResourceType][]string{acl.Topic: f.topics, acl.Group: f.groups, acl.TransactionalID: f.transactionalIDs}
	if f.cluster {
		names[acl.Cluster] = []string{acl.ClusterName}
	}
	for _, t := range aclTypes() {
		for _, name := range names[t] {
			operations, err := f.operationsOn(t)
			if err != nil {
				return nil, err
			}
			if name == "" {
				return nil, misuse.Errorf("the name of a %s is empty", acl.Spell(t))
			}
			for _, o := range operations {
				grant := acl.Binding{Type: t, Name: name, Pattern: pattern, Operation: o}
				if t == acl.Cluster {
					grant.Pattern = acl.Literal
				}
				grants = append(grants, grant)
			}
		}
	}
	if len(grants) == 0 {
		return nil, misuse.Errorf("missing resource: want --topic, --group, --transactional-id or --cluster")
	}
	return grants, nil
}

// operationsOn returns the selected operations that apply to a resource type. With several types, an operation need only
// apply to some of them, as in "--operation read,write --topic t --group g".
func (f *aclFlags) operationsOn(t acl.ResourceType) (operations []acl.Operation, _ error) {
	names := slices.Clone(f.operations)
	if f.producer {
		names = append(names, map[acl.ResourceType][]string{acl.Topic: {"write", "describe", "create"}, acl.TransactionalID: {"write", "describe"}}[t]...)
	}
	if f.consumer {
		names = append(names, map[acl.ResourceType][]string{acl.Topic: {"read", "describe"}, acl.Group: {"read"}}[t]...)
	}
	for _, name := range names {
		o, ok := acl.ParseOperation(name)
		if !ok {
			return nil, misuse.Errorf("unknown operation %q\n%s", name, operationsHelp())
		}
		if (o == acl.All || slices.Contains(acl.Operations(t), o)) && !slices.Contains(operations, o) {
			operations = append(operations, o)
		}
	}
	if len(operations) == 0 {
		return nil, misuse.Errorf("none of the operations applies to a %s\n%s", acl.Spell(t), operationsHelp())
	}
	return operations, nil
}

func forPrincipals(grants []acl.Binding, permission acl.Permission, users, hosts []string) (all []acl.Binding, _ error) {
	if len(hosts) == 0 {
		hosts = []string{acl.Wildcard}
	}
	for _, host := range hosts {
		if _, err := acl.ParseHost(host); err != nil && host != acl.Wildcard {
			return nil, misuse.Errorf("host %s: want an address such as 10.1.2.3, or a network such as 10.0.0.0/8", host)
		}
		for _, user := range users {
			for _, b := range grants {
				b.Principal, b.Host, b.Permission = principalOf(user), host, permission
				all = append(all, b)
			}
		}
	}
	return all, nil
}

func newACLCreateCmd(f *connect.Flags) *cobra.Command {
	var selected aclFlags
	var yes bool
	cmd := &cobra.Command{
		Use:         "create",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Add ACLs with the flags of rpk and kafka-acls",
		Long:        "Add an ACL for each combination of the given users, hosts, resources and operations.",
		Example: `  barnabas acl create --allow-principal olga --operation read,describe --topic letters --group readers
  barnabas acl create --allow-principal pepi --producer --topic letters- --resource-pattern-type prefixed`,
		Args: cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			acls, err := selected.bindings()
			if err != nil {
				return err
			}
			return addACLs(cmd, f, acls, yes)
		},
	}
	selected.add(cmd, f)
	cmdline.AddYesFlag(cmd, &yes)
	return cmd
}

func newACLDeleteCmd(f *connect.Flags) *cobra.Command {
	var selected aclFlags
	var widen bool
	cmd := &cobra.Command{
		Use:         "delete",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Remove the ACLs that acl create adds with the same flags",
		Example:     "  barnabas acl delete --allow-principal olga --operation read --topic letters",
		Args:        cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			wanted, err := selected.bindings()
			if err != nil {
				return err
			}
			acls, err := connect.Query(cmd.Context(), f, connect.RetryAll, listACLs)
			if err != nil {
				return err
			}
			unwanted := matchingACLs(acls, wanted)
			if len(unwanted) == 0 {
				return errNoMatchingACL
			}
			return removeACLs(cmd, f, acls, unwanted, widen)
		},
	}
	addWidenFlag(cmd, &widen)
	selected.add(cmd, f)
	for _, name := range []string{"force", "no-confirm"} { // There is no prompt to skip.
		cmdline.HiddenSwitch(cmd.Flags(), name, func() {})
	}
	return cmd
}
