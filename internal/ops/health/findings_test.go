package health

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

func readFromRoot(t *testing.T, file string) string {
	text, err := os.ReadFile("../../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestKindsAgreeWithAlertsAndRunbooks(t *testing.T) {
	alerts := readFromRoot(t, "deploy/alerts.yml")
	for _, k := range Kinds() {
		page, anchor, _ := strings.Cut(k.Runbook, "#")
		if text := strings.ToLower(readFromRoot(t, page)); anchor != "" && !strings.Contains(strings.NewReplacer(" ", "-", "'", "").Replace(text), "#-"+anchor+"\n") {
			t.Errorf("%s: there is no %s", k.Kind, k.Runbook)
		}
		_, rule, _ := strings.Cut(alerts, "- alert: "+k.Alert+"\n")
		if rule, _, _ = strings.Cut(rule, "- alert: "); k.Alert != "" && !strings.Contains(rule, k.RunbookURL()+"\n") {
			t.Errorf("%s: the alert %s is missing, or has another runbook", k.Kind, k.Alert)
		}
	}
	for _, limit := range []string{
		fmt.Sprint("barnabas_datadir_used_ratio > ", AlmostFullPercent/100.0, " "),
		fmt.Sprint("barnabas_mirror_lag_seconds > ", MaxMirrorLagSeconds, "\n"),
		fmt.Sprint(`process_max_fds{job=~"barnabas.*"} > `, MaxOpenFilesPercent/100.0, "\n"),
	} {
		if !strings.Contains(alerts, limit) {
			t.Errorf("the alerts lack %q", limit)
		}
	}
	severities := []Severity{Problem, Warning, Notice, Info}
	if !slices.IsSortedFunc(Kinds(), func(a, b KindInfo) int {
		return slices.Index(severities, a.Severity) - slices.Index(severities, b.Severity)
	}) {
		t.Error("the kinds are not sorted by severity")
	}
}

func TestEachAlertHasAFindingOrAReason(t *testing.T) {
	const page, heading = "docs/operating/observability.md", "## Alerts without a finding"
	_, section, _ := strings.Cut(readFromRoot(t, page), heading)
	section, _, _ = strings.Cut(section, "\n## ")
	listed := map[string]bool{}
	for _, m := range regexp.MustCompile("`(Barnabas\\w+)`").FindAllStringSubmatch(section, -1) {
		listed[m[1]] = true
	}
	for _, m := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(readFromRoot(t, "deploy/alerts.yml"), -1) {
		alert := m[1]
		if slices.ContainsFunc(Kinds(), func(k KindInfo) bool { return k.Alert == alert }) == listed[alert] {
			t.Errorf("%s needs either a kind of finding or a row under %q in %s, but not both", alert, heading, page)
		}
		delete(listed, alert)
	}
	for alert := range listed {
		t.Errorf("%s lists %s, which does not exist", page, alert)
	}
}

// quorumBroker responds to DescribeQuorum with the times at which voters 1 and up have caught up. The first is the leader.
type quorumBroker []int64

func (b quorumBroker) Do(context.Context, wire.Request) (wire.Response, error) {
	r := wire.NewDescribeQuorumResponse()
	p := wire.Extend(&wire.Extend(&r.Topics).Partitions)
	p.LeaderID = 1
	for i, caughtUp := range b {
		v := wire.Extend(&p.CurrentVoters)
		v.ReplicaID, v.LastCaughtUpTimestamp = int32(i+1), caughtUp
	}
	return r, nil
}

func TestFindingsOfVoters(t *testing.T) {
	f := func(want string, isThirdDown bool, caughtUp ...int64) {
		t.Helper()
		h := &Cluster{Nodes: []*Node{{ID: 1}, {ID: 2}, {ID: 3, Fenced: isThirdDown}}}
		if err := h.readQuorum(t.Context(), quorumBroker(caughtUp)); err != nil {
			t.Fatal(err)
		}
		if h.findProblems(time.Time{}); summary(h) != want || want != "" && h.Findings[0].Subject != "node 3" {
			t.Errorf("for %d: got %+v, want %q", caughtUp, h.Findings, want)
		}
	}
	f("", false, 60_000, 59_500, 50_000)
	f("voter-lags", false, 60_000, 59_500, 49_000)
	f("voter-lags", false, 60_000, 59_500, -1)
	f("node-down!", true, 60_000, 59_500, 49_000)
	f("", false, -1, -1, -1)
}

// summary lists the kinds, and marks those for which doctor fails.
func summary(h *Cluster) (text string) {
	for _, f := range h.Findings {
		if text += " " + string(f.Kind); f.MustFix() {
			text += "!"
		}
	}
	return strings.TrimSpace(text)
}

func TestFindingsOfNodes(t *testing.T) {
	f := func(want string, nodes ...*Node) {
		t.Helper()
		h := &Cluster{Nodes: nodes, Behind: nodes[0].Behind}
		if h.findProblems(time.Time{}); summary(h) != want || len(h.Problems)+len(h.Warnings) != len(h.Findings) {
			t.Errorf("got %q with the texts %q and %q, want %q", summary(h), h.Problems, h.Warnings, want)
		}
	}
	inMaintenance := &Node{Fenced: true, Behind: 1, Maintenance: new(time.Time)}
	f("node-down! under-replicated!", &Node{Fenced: true, Behind: 1})
	f("node-down under-replicated", inMaintenance)
	f("node-down under-replicated!", inMaintenance, &Node{Behind: 1})
	f("node-demoted", &Node{Behind: 1, Demotion: &Demotion{Cause: "manual"}})
	f("log-damaged! disk-full! future! stray-logs",
		&Node{LogDirs: []LogDir{{State: DirFull, Strays: []Stray{{}}}}, findings: []NodeFinding{{Kind: "future"}}},
		&Node{LogDirs: []LogDir{{State: DirOnline, DamagedPartitions: 1}}})
}

func TestFindingsOfDisks(t *testing.T) {
	f := func(want string, d describedDir, reported ...LogDir) {
		t.Helper()
		h := new(Cluster)
		if h.checkDisk(&Node{LogDirs: reported}, d); summary(h) != want {
			t.Errorf("got %q, want %q", summary(h), want)
		}
	}
	f("", describedDir{TotalBytes: 100, UsableBytes: 10})
	f("", describedDir{TotalBytes: -1, UsableBytes: -1})
	f("disk-almost-full!", describedDir{TotalBytes: 100, UsableBytes: 4})
	f("", describedDir{TotalBytes: 100, UsableBytes: 4}, LogDir{State: DirOnline, RetentionPercent: 97})
	f("disk-almost-full!", describedDir{TotalBytes: 100, UsableBytes: 1}, LogDir{State: DirOnline, RetentionPercent: 95})
	f("directory-failed!", describedDir{ErrorCode: 56})
	f("", describedDir{ErrorCode: 56}, LogDir{State: DirOffline})
}

func TestNoCommandIsOfferedWithoutAController(t *testing.T) {
	for controller, want := range map[model.NodeID]bool{model.NoNode: false, 1: true} {
		h := &Cluster{Controller: controller, Nodes: []*Node{{ID: 1}, {ID: 2, Fenced: true}}}
		if h.findProblems(time.Time{}); strings.Contains(fmt.Sprint(h.Findings), "barnabas ") != want {
			t.Errorf("with the controller %d: %+v", controller, h.Findings)
		}
	}
}
