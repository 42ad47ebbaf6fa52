package incident_test

import (
	"regexp"
	"testing"
)

// faultSet is a set of the states of [incidents].
type faultSet int

const (
	deadNode faultSet = 1 << iota
	frozenNode
	offlineCoordinator
	silentNode
	noQuorum
	oneTeam

	// fencedNode are the states in which the controller has moved the leaders off the faulty node.
	fencedNode = deadNode | frozenNode | offlineCoordinator
	// lostNode are the states in which only the faulty node is out of reach.
	lostNode  = fencedNode | silentNode
	anyOutage = lostNode | noQuorum
	anyFault  = anyOutage | oneTeam
)

func faultOf(t *testing.T, state incident) faultSet {
	fault, ok := map[string]faultSet{
		"a node is dead": deadNode, "a node is frozen": frozenNode, "a coordinator has no leader": offlineCoordinator,
		"a node is silent": silentNode, "there is no quorum": noQuorum, "the user has one team's rights": oneTeam,
	}[state.name]
	if !ok {
		t.Fatalf("the sweep of the commands does not know the state %q", state.name)
	}
	return fault
}

// outOfReach matches what no read can know in a state. It applies to the command line followed by a path of [printedValues].
// Groups and transactional ids are named after the node of their coordinator, as in at-3-0.
func outOfReach(fault faultSet) *regexp.Regexp {
	const onFencedNode = `audit.*partition=2|audit-2|node[= ]3|broker 3|type=broker,name=3`
	return regexp.MustCompile(map[faultSet]string{
		deadNode:           onFencedNode,
		frozenNode:         onFencedNode,
		offlineCoordinator: onFencedNode + `|at-3-`,
		silentNode:         onFencedNode + `|at-3-|partition=2`,
		// No coordinator works without a quorum.
		noQuorum: `partition=[12]|audit-[12]|node[= ][23]|broker [23]|type=broker,name=[23]|at-\d-|pool-|billing|shipping`,
		oneTeam:  `audit|billing|at-\d-\d+|pool-\d+|parcels|drafts|failed|olga|loader|\blate\b|__[a-z_]+`,
	}[fault])
}

// sweptRead is a command line that changes nothing. [commandSite] replaces the names in braces.
//
// Without rules, each value that it prints must stay as it is on the healthy site, unless it is [outOfReach].
type sweptRead struct {
	line        string
	healthyCode int
	rules       []readRule
}

func readOf(line string, rules ...readRule) sweptRead { return sweptRead{line: line, rules: rules} }

// verdictOf is like [readOf] for a command that exits with 1 on the healthy site.
func verdictOf(line string, rules ...readRule) sweptRead {
	return sweptRead{line: line, healthyCode: 1, rules: rules}
}

// readRule is an exception or a further requirement for a read in some states.
type readRule struct {
	kind    readRuleKind
	in      faultSet
	pattern string
}

type readRuleKind int

const (
	// mayLack matches the paths of further values that may be unknown or left out, such as sums over all partitions.
	mayLack readRuleKind = iota
	// mayChange matches the paths of values that really differ, such as leaders and clocks. They may also appear and disappear.
	mayChange
	// mayMention matches the lines of standard error that name a healthy node without blaming it.
	mayMention
	// mustSay and mustNotSay apply to standard output followed by standard error, in which a run of spaces counts as one.
	mustSay
	mustNotSay
	// mayFailEarly is for a read whose answer is the outage itself. It has no pattern.
	mayFailEarly
)

// patterns returns those of the rules of one kind that apply in a state.
func (r sweptRead) patterns(kind readRuleKind, fault faultSet) (patterns []*regexp.Regexp) {
	for _, rule := range r.rules {
		if rule.kind == kind && rule.in&fault != 0 {
			patterns = append(patterns, regexp.MustCompile(rule.pattern))
		}
	}
	return patterns
}

func (r sweptRead) has(kind readRuleKind, fault faultSet) bool { return r.patterns(kind, fault) != nil }
