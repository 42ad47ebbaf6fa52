package incident_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// readComparison judges what a read has printed during an incident by what it printed before.
type readComparison struct {
	read            sweptRead
	fault           faultSet
	faulty          []int
	brokers         []string
	healthy, during outcome
	// early is what a terminal has shown in time. It is nil for a read with --json.
	early *glance
	// whileStopped is the same after [site.stop], with a stopped node as the first bootstrap address. Most states have none.
	whileStopped *glance
}

func (c readComparison) problems() []string {
	if c.healthy.code != c.read.healthyCode || c.healthy.stdout == "" {
		return []string{fmt.Sprintf("on the healthy site it exited with %d, and printed:\n%s%s", c.healthy.code, c.healthy.stdout, c.healthy.stderr)}
	}

	problems, isIncomplete := c.compareValues()
	if isIncomplete || c.during.code != c.healthy.code {
		problems = append(problems, c.checkCauseIsGiven()...)
	}
	problems = slices.Concat(problems, c.checkTerminal("a terminal", c.early), c.checkTerminal("a terminal beside a stopped node", c.whileStopped))
	return slices.Concat(problems, c.checkScriptWait(), c.checkBlame(), c.checkRepetitions(), c.checkHiddenNames(), c.checkStatements())
}

var (
	unknownValue = regexp.MustCompile(`^(-|-1|null|unknown|at least .*)$`)
	// gapNotice matches the paths at which standard output says what it lacks.
	gapNotice = regexp.MustCompile(`(?i)/(errors?|warnings|incomplete)\b|^/text/# Warning|\bunknown\b[^/]*$`)
)

// compareValues requires each value to equal the healthy one. Only a value that is out of reach may be unknown or left out instead.
func (c readComparison) compareValues() (problems []string, isIncomplete bool) {
	before, now := valuesOf(c.healthy.stdout), valuesOf(c.during.stdout)
	changing, unreachable := c.read.patterns(mayChange, c.fault), c.read.patterns(mayLack, c.fault)
	if c.isDenied() {
		unreachable = append(unreachable, regexp.MustCompile(""))
	}
	subjects := outOfReach(c.fault)
	isOutOfReach := func(path string) bool {
		return matchesAny(unreachable, path) || subjects.MatchString(c.during.command+" "+path)
	}

	paths := slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(now)))
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		isUnknown := !now.has(path) || unknownValue.MatchString(now[path])
		switch {
		case before.has(path) == now.has(path) && before[path] == now[path]:
		case matchesAny(changing, path):
		case !before.has(path) && (isUnknown || gapNotice.MatchString(path)):
		case !before.has(path):
			problems = append(problems, fmt.Sprintf("%s is new: %q", path, now[path]))
		case !isUnknown:
			problems = append(problems, fmt.Sprintf("%s is %q, want %q or a mark for unknown", path, now[path], before[path]))
		case !isOutOfReach(path):
			problems = append(problems, fmt.Sprintf("%s is within reach, but unknown or left out", path))
		default:
			isIncomplete = true
		}
	}
	return problems, isIncomplete
}

func matchesAny(patterns []*regexp.Regexp, text string) bool {
	return slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(text) })
}

// isDenied reports whether the read needs a right on the cluster, which the team lacks.
func (c readComparison) isDenied() bool {
	return c.fault == oneTeam && c.during.code == 1 && strings.Contains(c.during.stderr, "CLUSTER_AUTHORIZATION_FAILED")
}

// checkCauseIsGiven applies to a read that has failed or lacks something.
func (c readComparison) checkCauseIsGiven() []string {
	if c.fault == oneTeam { // A list leaves out silently what ACLs hide.
		if c.during.code != c.healthy.code && !strings.Contains(c.during.stderr, "AUTHORIZATION_FAILED") {
			return []string{"it does not say that it was denied"}
		}
		return nil
	}
	if !slices.ContainsFunc(c.blamedNodes(dialAdvice.ReplaceAllString(c.during.stderr, "")), c.isFaulty) {
		return []string{"it has failed or is incomplete, but names no faulty node"}
	}
	return nil
}

func (c readComparison) isFaulty(node int) bool { return slices.Contains(c.faulty, node) }

func (c readComparison) checkBlame() (problems []string) {
	for _, node := range c.blamedNodes(c.during.stderr) {
		if !c.isFaulty(node) {
			problems = append(problems, fmt.Sprintf("it blames node %d, which is healthy", node))
		}
	}
	return problems
}

var (
	mentionedNodes = regexp.MustCompile(`\b(?:node|broker)s? (\d+(?:, \d+)*)\b`)
	// complaint matches the parts of standard output that find fault with a node. Tables and verdicts also name the healthy ones.
	complaint = regexp.MustCompile(`(node \d+|127\.0\.0\.1:\d+)( at \S+)?:? ` +
		`(is down|is fenced|does not respond|did not|has unavailable|are missing|are unknown|are offline|conn:|connection refused|context deadline)`)
	// advisedCommand is a command line that an error suggests, with the bootstrap address.
	advisedCommand = regexp.MustCompile(`"barnabas [^"]*"`)
	// dialAdvice appears whenever a connection is slow, so it does not show that a command knows the cause of its gaps.
	dialAdvice = regexp.MustCompile(`(?m)^.*a broker advertises this address.*\n`)
)

// blamedNodes returns the nodes that the read names by id or address, in new lines of standard error or in complaints.
func (c readComparison) blamedNodes(stderr string) (nodes []int) {
	texts := complaint.FindAllString(c.during.stdout, -1)
	for line := range strings.Lines(stderr) {
		isExpected := strings.Contains(c.healthy.stderr, line) || matchesAny(c.read.patterns(mayMention, c.fault), line)
		if !isExpected {
			texts = append(texts, advisedCommand.ReplaceAllString(line, ""))
		}
	}

	text := strings.Join(texts, "\n")
	for _, match := range mentionedNodes.FindAllStringSubmatch(text, -1) {
		for id := range strings.SplitSeq(match[1], ", ") {
			node, _ := strconv.Atoi(id)
			nodes = append(nodes, node)
		}
	}
	for i, address := range c.brokers {
		if strings.Contains(text, address) {
			nodes = append(nodes, i+1)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

var (
	wordedCause = regexp.MustCompile(`node \d+ (does not respond|is down)|replicas on node \d+ are offline|no active controller`)
	// documentComment belongs to the result. It is on standard error only because JSON has no comments.
	documentComment = regexp.MustCompile(`(?m)^# .*`)
)

func (c readComparison) checkRepetitions() (problems []string) {
	seen := map[string]bool{}
	for _, cause := range wordedCause.FindAllString(documentComment.ReplaceAllString(c.during.stderr, ""), -1) {
		if seen[cause] {
			problems = append(problems, fmt.Sprintf("it repeats %q", cause))
		}
		seen[cause] = true
	}
	return problems
}

// randomID matches the id of a topic or a cluster, in which a short name can occur by chance. Its last character encodes only two bits,
// which tells it from a name of the same length, such as __share_group_state-12.
var randomID = regexp.MustCompile(`[\s"=][\w-]{21}[AQgw][\s",]`)

func (c readComparison) checkHiddenNames() (problems []string) {
	if c.fault != oneTeam {
		return nil
	}
	// The topic of the dead letters is called "failed".
	printed := strings.ReplaceAll(c.during.stdout+c.during.stderr, "uthorization failed", "")
	printed = randomID.ReplaceAllString(printed, "")
	for _, name := range outOfReach(oneTeam).FindAllString(printed, -1) {
		if isArgument := strings.Contains(c.during.command, name); !isArgument {
			problems = append(problems, fmt.Sprintf("it names %s, which ACLs hide", name))
		}
	}
	return problems
}

func (c readComparison) checkStatements() (problems []string) {
	printed := strings.Join(linesOf(c.during.stdout+c.during.stderr), "\n")
	for _, statement := range c.read.patterns(mustSay, c.fault) {
		if !statement.MatchString(printed) {
			problems = append(problems, fmt.Sprintf("it does not say %q", statement))
		}
	}
	for _, statement := range c.read.patterns(mustNotSay, c.fault) {
		if statement.MatchString(printed) {
			problems = append(problems, fmt.Sprintf("it says %q", statement))
		}
	}
	return problems
}
