package nodehealth

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// link is one broker's pings to another.
type link struct {
	from, to *node
	latency  time.Duration
	// badFor is for how long the pings have been slow or unanswered.
	badFor time.Duration
}

func (l link) joins(n *node) bool { return l.from == n || l.to == n }

func (l link) otherEnd(n *node) *node {
	if l.from == n {
		return l.to
	}
	return l.from
}

// addLinkFaults finds the brokers to blame for the bad links between brokers that the controller hears from.
func (j *Judge) addLinkFaults(f faults, all []*node, now time.Time) {
	var cut, slow, healthy []link
	lease := Lease(j.SessionTimeout)
	for _, from := range all {
		for _, to := range all {
			seen := from.linkTo(to)
			if seen == nil {
				continue
			}
			// Pings count as lost only while both ends were running and connected to the cluster. After an outage, the links
			// get a lease's time to reconnect.
			unanswered := millis(seen.UnansweredMs) - max(0, from.reportedAt.Sub(to.reportedAt)-PingInterval)
			unanswered = min(unanswered, from.connectedFor(now)-lease, to.connectedFor(now)-lease)
			latency, excuse := micros(seen.LatencyMicros), max(from.cpuExcuse(), to.cpuExcuse())
			switch {
			case unanswered >= max(emerging, excuse, 2*latency):
				cut = append(cut, link{from, to, latency, unanswered})
			case seen.SlowForMs > 0 && latency >= max(slowPing, excuse):
				slow = append(slow, link{from, to, latency, millis(seen.SlowForMs)})
			case seen.SlowForMs == 0 && seen.UnansweredMs == 0 && latency > 0:
				healthy = append(healthy, link{from, to, latency, 0})
			}
		}
	}
	for n, links := range j.blame(cut, len(all)) {
		if longest(links).badFor >= lease || n.broker.Demotion.Cause == metadata.Unreachable {
			f.add(n, metadata.Unreachable, "%s", describeCut(n, links))
			n.rememberCuts(links, healthy)
		}
	}
	for n, links := range j.blame(slow, len(all)) {
		var others []time.Duration
		peers := n.peers(all)
		for _, l := range healthy {
			if slices.Contains(peers, l.from) && slices.Contains(peers, l.to) {
				others = append(others, l.latency)
			}
		}
		isFault := func(l link) bool { // The work of either end can fill a link's queue.
			other := l.otherEnd(n)
			return l.badFor >= n.minSlowTime() && (!other.isBusy() || n.isBusy() || n.isDegraded())
		}
		if worst := longest(links); len(others) > 0 && slices.ContainsFunc(links, isFault) {
			f.add(n, metadata.SlowLinks, "its round trips to %s take %s, against %s between the others", listPeers(n, links), describe(worst.latency), describe(median(others)))
		}
	}
}

// assumeCuts counts all links of an unreachable broker as cut until the reports tell. The metadata does not say which ones the
// previous controller knew of, and a leader that is elected across a cut lacks every acks=1 record since it began.
func (j *Judge) assumeCuts(image *metadata.Image) {
	for id, n := range j.nodes {
		if n.areCutsAssumed = n.broker.Demotion.Cause == metadata.Unreachable; !n.areCutsAssumed {
			continue
		}
		for _, peer := range image.Brokers() {
			if peer.ID != id {
				n.CutFrom = append(n.CutFrom, peer.ID)
			}
		}
	}
}

// rememberCuts adds the other ends of a broker's cut links to CutFrom. If the broker accepts no connections at all, the
// fault is its own, and any other broker is a better leader.
func (n *node) rememberCuts(cut, healthy []link) {
	if n.areCutsAssumed {
		n.CutFrom, n.areCutsAssumed = nil, false
	}
	isReached := slices.ContainsFunc(healthy, func(l link) bool { return l.to == n })
	if !isReached && len(incomingLinks(n, cut)) > 1 {
		n.CutFrom = nil
		return
	}
	for _, l := range cut {
		if peer := l.otherEnd(n).broker.ID; (l.from == n || isReached) && !slices.Contains(n.CutFrom, peer) {
			n.CutFrom = append(n.CutFrom, peer)
		}
	}
}

// connectedFor returns for how long the broker has been live, and in contact with some other node.
func (n *node) connectedFor(now time.Time) time.Duration {
	return min(millis(n.report.Ping.ConnectedMs), now.Sub(n.downAt))
}

func longest(links []link) link {
	return slices.MaxFunc(links, func(a, b link) int { return cmp.Compare(a.badFor, b.badFor) })
}

// blame assigns each bad link to one of its ends, so that few brokers are blamed. It blames none if that would be half
// of the brokers.
func (j *Judge) blame(links []link, brokers int) map[*node][]link {
	blamed := map[*node][]link{}
	for len(links) > 0 {
		if 2*(len(blamed)+1) >= brokers {
			return nil
		}
		ends, incoming := map[*node]int{}, map[*node]int{}
		for _, l := range links {
			ends[l.from]++
			ends[l.to]++
			incoming[l.to]++
		}
		worst := links[0].to
		for n := range ends {
			if cmp.Or(
				cmp.Compare(ends[n], ends[worst]),
				cmp.Compare(n.broker.Demotion.Cause, worst.broker.Demotion.Cause),
				cmp.Compare(incoming[n], incoming[worst]),
				compareBools(n.broker.ID != j.Self, worst.broker.ID != j.Self),
				cmp.Compare(n.broker.ID, worst.broker.ID),
			) > 0 {
				worst = n
			}
		}
		blamed[worst] = slices.DeleteFunc(slices.Clone(links), func(l link) bool { return !l.joins(worst) })
		links = slices.DeleteFunc(links, func(l link) bool { return l.joins(worst) })
	}
	return blamed
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func incomingLinks(n *node, links []link) []link {
	return slices.DeleteFunc(slices.Clone(links), func(l link) bool { return l.to != n })
}

func describeCut(n *node, links []link) string {
	if incoming := incomingLinks(n, links); len(incoming) > 0 {
		return listPeers(n, incoming) + " cannot reach it"
	}
	return "it cannot reach " + listPeers(n, links)
}

// listPeers names the other ends of a broker's links.
func listPeers(n *node, links []link) string {
	var ids []int
	for _, l := range links {
		ids = append(ids, int(l.otherEnd(n).broker.ID))
	}
	slices.Sort(ids)
	var names []string
	for _, id := range slices.Compact(ids) {
		names = append(names, strconv.Itoa(id))
	}
	last := len(names) - 1
	if last == 0 {
		return "node " + names[0]
	}
	return "nodes " + strings.Join(names[:last], ", ") + " and " + names[last]
}
