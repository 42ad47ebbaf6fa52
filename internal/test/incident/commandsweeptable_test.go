package incident_test

import "slices"

// everything matches all paths.
const everything = ``

// clusterReads are the reads that run on a site from [newCommandSite].
func clusterReads() []sweptRead {
	return slices.Concat(definitionReads(), topicReads(), groupReads(), nodeReads(), placementPreviews(), changePreviews(), activityReads())
}

// schemaReads are the reads that run on a site from [newRegistrySite].
func schemaReads() []sweptRead {
	return []sweptRead{
		readOf("schema check --type avro parcels-value {schema}"),
		readOf("schema get parcels-value"),
		readOf("schema list"),
		// An export leaves out the schemas if they may be out of date.
		readOf("export", exportSaysItIsIncomplete(), readRule{mayLack, noQuorum, `schema|version|compatibility|parcels-value|/text/type`}),
	}
}

func exportSaysItIsIncomplete() readRule { return readRule{mayChange, noQuorum, `^/text/- '`} }

// failsWithoutController is for a read that only the active controller can serve.
func failsWithoutController() readRule { return readRule{mayLack, noQuorum, everything} }

// definitionReads show what every broker has in its metadata.
func definitionReads() []sweptRead {
	chainRules := []readRule{{mayChange, fencedNode, `node=3/state`}, {mayLack, noQuorum, `node=1/state`}}
	return []sweptRead{
		readOf("acl list"),
		readOf("acl test olga read topic letters"),
		readOf("chain describe late", chainRules...),
		readOf("chain list", chainRules...),
		readOf("cluster features"),
		readOf("connect list"),
		readOf("config describe topic"),
		readOf("config describe broker", readRule{mayMention, oneTeam, `describe broker \d: CLUSTER_AUTHORIZATION_FAILED`}),
		readOf("export", exportSaysItIsIncomplete()),
		readOf("meta",
			readRule{mayChange, fencedNode, `/(leaderid|leaderepoch|isrnodes|offlinereplicas|errorcode)$`},
			// This is the broker's response as it is, which leaves out a broker that is fenced.
			readRule{mayChange, fencedNode, `^/brokers/nodeid=3`}),
		readOf("mirror status", failsWithoutController()),
		readOf("quota list"),
		readOf("topic list"),
		readOf("user list"),
	}
}

func topicReads() []sweptRead {
	failover := readRule{mayChange, fencedNode, `/(isr|insync)$|partition=2/(leader|epoch|leaderepoch)$`}
	size := readRule{mayLack, anyFault, `^/size(bytes)?$`}
	// The topic's settings are in the line of the record that happens to arrive first.
	firstLine := readRule{mayChange, anyFault, `/definitions/`}
	return []sweptRead{
		readOf("consume audit --offset :100 --filter .offset>97", firstLine),
		readOf("consume orders --offset 99 --exit-at-end", firstLine, readRule{mayLack, silentNode, `orders-2`}, readRule{mayLack, noQuorum, `orders-[12]`}),
		readOf("topic consume audit --offset 98:100", firstLine),
		readOf("tail audit -n 301", firstLine),
		readOf("dead-letters failed",
			readRule{mayChange, anyOutage, `Not all groups could be checked`}, readRule{mayLack, noQuorum, `These groups read audit`}),
		readOf("offset audit --latest", readRule{mayLack, lostNode, `^/2$`}, readRule{mayLack, noQuorum, `^/[12]$`}),
		readOf("topic describe audit", timeGoesOn(), failover, size,
			readRule{mayLack, anyOutage, `^/records$`}, readRule{mayChange, anyOutage, `^/recordsexact$`}),
		readOf("topic describe orders", timeGoesOn(), failover, size,
			readRule{mayLack, silentNode | noQuorum, `^/records$`}, readRule{mayChange, silentNode | noQuorum, `^/recordsexact$`}),
		readOf("topic list --deleted",
			readRule{mayLack, anyOutage, `/(size|bytes)$`},
			readRule{mayChange, noQuorum, `/(state|unavailable)$`}), // Both replicas of one partition are gone.
		readOf("top topics", sampleTime(),
			readRule{mayLack, anyOutage, `topic=audit/(records|bytes)`},
			readRule{mayLack, silentNode | noQuorum, `topic=orders/records`},
			readRule{mayLack, silentNode | noQuorum | oneTeam, `/bytes$`},
			replicaStates(),
			// The size is that of the replicas that are online.
			readRule{mayChange, fencedNode, `topic=(orders|parcels)/bytes$|/(outofsync|behind)$`}),
		readOf("txn describe {txn1}"),
		readOf("txn describe {txn3}"),
		readOf("txn list"),
		// Any coordinator that does not respond may know the transaction.
		readOf("txn find-hanging audit --longer-than 1s", readRule{mayLack, silentNode | noQuorum, everything}),
	}
}

func sampleTime() readRule { return readRule{mayChange, anyFault, `^/time$`} }

// replicaStates is for the counts that only a controller keeps current.
func replicaStates() readRule {
	return readRule{mayLack, noQuorum, `/(outofsync|behind|withoutleader|withtoofewinsync|offline|underreplicated)$`}
}

func groupReads() []sweptRead {
	return []sweptRead{
		readOf("coord {group1}"),
		readOf("coord {group3}", readRule{mayChange, deadNode | frozenNode, everything}, readRule{mustSay, deadNode | frozenNode, `:909[23]`}),
		readOf("group describe {group1}", timeGoesOn()),
		readOf("group describe {group2}", timeGoesOn()),
		readOf("group describe {group3}", timeGoesOn()),
		readOf("group describe {pool}", timeGoesOn()),
		readOf("group describe shipping", timeGoesOn()),
		readOf("group lag {group1}", timeGoesOn()),
		readOf("group lag --all", timeGoesOn(), readRule{mayLack, lostNode, `topic=audit/(lag|missed)`},
			readRule{mayLack, silentNode, `topic=orders/(lag|missed)`}),
		readOf("group list"),
		readOf("group members {group2}"),
		readOf("offset audit --group {group1}"),
		readOf("top groups", sampleTime(),
			readRule{mayLack, lostNode, `group=(at-|pool-|billing).*/lag`}, readRule{mayLack, silentNode, `group=shipping/lag`}),

		readOf("group reset-offsets {group1} --to-latest --dry-run"),
		readOf("group reset-offsets shipping --to-earliest --dry-run"),
		readOf("group seek {group1} --to start --dry-run"),
		readOf("rollback audit --group {group1} --to-time -1h --dry-run"),
	}
}

// nodeReads report on the nodes. The diagnosis of a fault is new by nature, so the rules say what it must find.
func nodeReads() []sweptRead {
	health := []readRule{
		{mayChange, anyOutage, `^/(text|problems|findings|survival|balancer|elections|unclean)|^/partition=`},
		{mayChange, fencedNode, `/(leaders|leads|solo|head|middle|tail)$|node=3/(state|fenced|lag|outofsync|behind)$`},
		{mayChange, fencedNode, `^/(withoutleader|withtoofewinsync)$`},
		{mayLack, noQuorum, `^/(controller|moving)$|node=1/(state|quorum|lag|logdirs|version)`},
		replicaStates(),
		{kind: mayFailEarly, in: anyOutage},
		{mayChange, noQuorum, `/votes$`}, // JSON has no mark for an unknown boolean. The controller is -1 then.
		{mustSay, fencedNode, `no replica is live; waiting for node 3`},
		{mustSay, silentNode, `node 3 did not say`},
		{mustSay, noQuorum, `no active controller`},
	}
	// The metadata log grows.
	freeSpace := readRule{mayChange, anyOutage, `/(free|diskfreebytes)$`}
	return []sweptRead{
		readOf("cluster health", health...),
		readOf("cluster status", health...),
		verdictOf("cluster health --without 2", failsWithoutController(),
			readRule{mayChange, fencedNode, everything}, readRule{mustSay, fencedNode, `would lose its majority|"quorum":true`},
			readRule{mayMention, anyOutage, `node 2 cannot be stopped now`}),
		readOf("cluster voters",
			readRule{mayChange, fencedNode, `node=3/lag`}, readRule{mayLack, noQuorum, `/lag$`}, readRule{mayChange, noQuorum, `node=1/(quorum|leads)$`}),
		// It finds fault with the virtual clock.
		verdictOf("doctor",
			readRule{mayChange, anyFault, `^/(text/|findings/|mustchange$)`},
			readRule{mayChange, fencedNode | noQuorum, `^/listener=NODES/(from|to)`}, // A node that is down does not say where it connects.
			readRule{mayLack, oneTeam, everything},
			readRule{mustSay, anyFault, `the advertised address 127.0.0.1:9092 is reachable`},
			readRule{mustSay, fencedNode, `node 3 is down`},
			readRule{mustSay, silentNode | noQuorum, `127.0.0.1:9094 does not respond|responds at the advertised address 127.0.0.1:9094`},
			readRule{mustSay, oneTeam, `cannot tell whether nodes are down`}),
		readOf("node status", freeSpace, replicaStates(),
			readRule{mayLack, noQuorum, `/(offline|under-replicated) 0$`}, readRule{mayChange, noQuorum, `/(offline|under-replicated) -$`},
			readRule{mayChange, fencedNode, `/(leads|underreplicated)$|/(leaders|under-replicated) \d+$|/3 nodes$|2 nodes up and 1 down`},
			readRule{mayChange, fencedNode, `node 3 at \S+ is down|^/downnodes/node=3`},
			readRule{mayLack, anyOutage, `^/topic=[^/]*/bytes$`},
			readRule{mayChange, anyOutage, `^/largesttopics/.*/(bytes|replicas|unmeasuredreplicas)$`},
			readRule{mustSay, anyOutage, `orders 9 at least |"topic":"orders","replicas":(6,"bytes":\d+,"unmeasuredReplicas":3|3,"bytes":\d+,"unmeasuredReplicas":6)`},
			readRule{mayLack, noQuorum | oneTeam, `/controller( 1)?$`},
			readRule{mayLack, oneTeam, `/(bytes|directories/.*|[\d.]+ KiB)$|^/node \d/|topic=orders`},
			readRule{mayChange, oneTeam, `/(partitions|leads|\d+ partitions|leaders \d+)$`}), // Hidden partitions are not counted.
		readOf("top nodes", sampleTime(), freeSpace,
			readRule{mayChange, fencedNode, `/(leaders|leads)$|^/downnodes/node=3`},
			readRule{mayLack, oneTeam, `/(bytes|free)$`},
			readRule{mayChange, oneTeam, `/(leaders|leads|replicas|copies)$`}),
	}
}

func placementPreviews() []sweptRead {
	// A partition without a leader cannot move, so the command would fail too.
	needsAudit2, isRejected := readRule{mayLack, fencedNode, everything}, readRule{kind: mayFailEarly, in: lostNode}
	return []sweptRead{
		// The plan depends on which nodes are up, but the present load does not.
		readOf("cluster rebalance --dry-run", failsWithoutController(),
			readRule{mayChange, lostNode, `^/(text/|moves/|blocked/|newcopies$|newleaders$|bytes$)|/will/`},
			readRule{mayChange, lostNode, `/(traffic|ledtraffic|written/s|asleader)$`}, // The window of the rates moves on.
			readRule{mayChange, fencedNode, `/(leaders|leads)$`},
			readRule{mustNotSay, silentNode, `(?m)^3 .* 0 B$|"node":3,"has":{[^}]*raffic":0`}),
		readOf("partition elect --dry-run",
			readRule{mayChange, fencedNode, everything},
			readRule{mustSay, fencedNode, `orders 2 1 node 3: unavailable, node 1: 100, node 2: 100|"node":3,"logEndOffset":null},{"node":1,"logEndOffset":100`},
			readRule{mustSay, noQuorum, `no active controller`}),
		readOf("partition elect --unclean --dry-run",
			readRule{mayChange, fencedNode, everything},
			readRule{mustSay, fencedNode, `audit 2 none node 3: unavailable|"topic":"audit","partition":2,"leader":-1`},
			readRule{mustSay, noQuorum, `no active controller`}),
		readOf("partition move audit -p 2 --to 1 --dry-run", failsWithoutController(), needsAudit2, isRejected),
		readOf("topic set-replication-factor audit -r 2 --dry-run", failsWithoutController(), needsAudit2, isRejected,
			readRule{mayLack, silentNode, everything}), // Nobody knows whether that node can take replicas.
	}
}

func changePreviews() []sweptRead {
	// The figures of a deletion are in a warning, which does not count audit-2.
	deletion := []readRule{
		failsWithoutController(),
		{mustSay, lostNode, `1 partition could not be measured, and the others lose (up to )?201 records`},
		{mustNotSay, anyFault, `\b0 records|\b0 B`},
	}
	return []sweptRead{
		verdictOf("apply --check -f {definitions}", failsWithoutController()),
		readOf("apply --dry-run --prune au -f {definitions}", append(slices.Clone(deletion), readRule{mayChange, lostNode | oneTeam, `/notes/`})...),
		readOf("config set topic audit retention.ms=1 --dry-run", deletion...),
		readOf("config unset topic audit min.insync.replicas --dry-run", failsWithoutController()),
		readOf("copy audit archive --offset :100 --dry-run",
			readRule{mayLack, anyOutage, everything}, readRule{mayChange, anyOutage, `^/text/would copy at least [12]00 records`}),
		readOf("produce orders --file {definitions} --dry-run"),
		readOf("topic produce audit --file {definitions} --dry-run"),
		readOf("history undo quota --since -1h --dry-run", readRule{mayLack, noQuorum | oneTeam, everything}, readRule{mayChange, oneTeam, `nothing to undo`}),
		readOf("quota set --client loader producer_byte_rate=2000 --dry-run", failsWithoutController()),
		readOf("quota unset --client loader producer_byte_rate --dry-run", failsWithoutController()),
		readOf("topic add-partitions audit -p 4 --dry-run", failsWithoutController()),
		readOf("topic alter audit -c retention.ms=1 --dry-run", deletion...),
	}
}

// activityReads show what clients have done, which includes the reads of the sweep.
func activityReads() []sweptRead {
	usage := []readRule{
		{mayChange, anyOutage, `application=barnabas-(cli|doctor)|^/text/watched for|^/until$`},
		{mustSay, fencedNode | noQuorum, `node 3 does not respond`},
	}
	return []sweptRead{
		readOf("acl suggest",
			readRule{mayChange, anyOutage, `^/text/# (The cluster has watched|Not suggested)`},
			readRule{mustSay, fencedNode | noQuorum, `node 3 does not respond`}),
		readOf("history",
			readRule{mayMention, noQuorum, `node 1 cannot catch up with an active controller`},
			readRule{mayLack, oneTeam, everything}, readRule{mustSay, oneTeam, `orders`}),
		readOf("top clients", readRule{mayChange, anyOutage, everything},
			readRule{mustSay, anyOutage, `barnabas-cli`}, readRule{mustSay, anyOutage, `clients of node 3 are missing|"missingNodes":.*"node":3`}),
		readOf("usage", usage...),
		readOf("usage listener", usage...),
		readOf("usage missing", usage...),
		readOf("usage topic audit", usage...),
		readOf("usage unused", usage...),
		readOf("usage user", usage...),
	}
}

// timeGoesOn allows for a diagnosis that changes by itself. The lag in time grows, the site's open transactions and idle members earn
// notes after a minute, and a new coordinator begins to watch anew.
func timeGoesOn() readRule {
	return readRule{mayChange, anyFault, `/lagseconds|/time$|/notes/|/watchedsince`}
}
