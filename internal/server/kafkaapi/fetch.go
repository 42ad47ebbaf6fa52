package kafkaapi

import (
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Versions of Fetch that change the request's meaning.
const (
	fetchByID       = 13 // Topics by id (KIP-516).
	fetchDiverging  = 12 // Last fetched epoch (KIP-595).
	fetchInSessions = 7  // KIP-227.
)

// serveFetch returns the available records, or waits until there are enough.
func (s *session) serveFetch(c *call) {
	q, body := &s.fetch, s.reader.Offset()
	defer s.forgetFetch()
	if err := q.ReadFrom(&s.reader, c.Version); err != nil {
		s.malformed(c.a, c.RequestHeader, err)
		return
	}
	if isOfMetadataLog(q) && s.isPeer() {
		s.serveNode(c, body)
		return
	}
	if q.Repair && s.isPeer() {
		s.serveRepairFetch(c, q)
		return
	}
	f := s.fetches.get()
	if f == nil {
		f = &fetchAnswer{session: s}
	}
	known := f.begin(c, q)
	if !known {
		f.refuseAll(q)
		return
	}
	if refused := f.enter(q); refused != wire.None {
		f.refuse(refused)
		return
	}
	f.look()
	if f.enough() {
		f.send()
		return
	}
	f.park()
}

// forgetFetch resets the request and frees the memory of a large one.
func (s *session) forgetFetch() {
	s.parts.reset()
	n := 0
	for i := range s.fetch.Topics {
		n += len(s.fetch.Topics[i].Partitions)
		s.fetch.Topics[i].Topic = ""
	}
	if n > keptParts || cap(s.fetch.Topics) > keptTopics || cap(s.fetch.ForgottenTopicsData) > 0 {
		s.fetch = wire.FetchRequest{}
	}
	s.fetch.Reset()
}

// fetchAnswer is a Fetch response under construction.
type fetchAnswer struct {
	session   *session
	call      call
	maxBytes  int
	minBytes  int
	wait      time.Duration
	deadline  time.Time
	isolation partition.Isolation
	follower  isr.Follower // The fetching replica. Its ID is model.NoNode for a consumer.

	// durableStart says that the follower reports each change of its log start offset, once it is durable.
	durableStart bool

	// The fetch session, if any, and whether the response is incremental.
	inSession   *fetchSession
	sessionID   int32
	incremental bool

	parts  []fetchPart
	bytes  int
	exist  int            // The number of partitions that exist.
	urgent bool           // Some partition has a result that must not wait.
	failed wire.ErrorCode // The top-level error.

	severed  bool          // See API.isSevered.
	copyRate int64         // The throttle rate for an out-of-sync follower, in bytes per second.
	busy     time.Duration // See givesWay.
	held     time.Duration // The time until throttled records may be sent; 0 if none are withheld.
	rack     string        // The rack of a consumer that may fetch from followers.
	parked   bool
	alarm    alarm
	need     *partition.FetchWait

	endpoints []wire.FetchResponseNodeEndpoint // The endpoints of the leaders named in the response.
}

// fetchPart is one partition of a fetch. Its names never alias a frame.
type fetchPart struct {
	topic     string
	id        model.TopicID
	index     int32
	want      partition.ReadRequest
	cached    *cachedPart // In a session.
	partition *partition.Partition
	read      partition.ReadResult
	aborted   []commitlog.AbortedTxn
	err       error
	missing   bool         // There is no such partition.
	inSync    bool         // The fetching follower is in the ISR, according to the image.
	throttled bool         // Its bytes count toward leader.replication.throttled.rate.
	near      model.NodeID // The preferred read replica, or NoNode.
	leader    wire.FetchResponseLeaderIDAndEpoch
}

// begin reads the request's top-level fields. It returns false for an unknown isolation level.
func (f *fetchAnswer) begin(c *call, q *wire.FetchRequest) (known bool) {
	f.call = *c
	f.call.client, f.call.ClientID = f.session.named(c.client), nil // Both aliased the frame.
	f.maxBytes = min(int(q.MaxBytes), int(f.session.opts.Config.FetchMaxBytes))
	f.wait = time.Duration(q.MaxWaitMs) * time.Millisecond
	f.follower, f.durableStart = followerOf(q), q.DurableLogStart
	f.inSession, f.sessionID, f.incremental = nil, 0, false
	f.parts, f.bytes, f.urgent, f.parked, f.failed = f.parts[:0], 0, false, false, wire.None
	f.isolation, known = isolationOf(q.IsolationLevel)
	if f.follower.ID != model.NoNode && f.session.isPeer() {
		f.isolation, f.call.free = partition.ReadToLogEnd, true
	} else {
		f.maxBytes = f.session.throttle.fetch.largest(c.user, c.client, f.maxBytes)
	}
	f.minBytes = min(int(q.MinBytes), f.maxBytes)
	f.rack = strings.Clone(f.rackOf(q.RackID))
	return known
}

// followerOf returns the replica that sent a request. Versions before 15 carry no broker epoch.
func followerOf(q *wire.FetchRequest) isr.Follower {
	id := max(q.ReplicaID, q.ReplicaState.ReplicaID)
	return isr.Follower{ID: model.NodeID(max(id, int32(model.NoNode))), Epoch: q.ReplicaState.ReplicaEpoch}
}

// enter determines the partitions to fetch, from the request or from its fetch session.
func (f *fetchAnswer) enter(q *wire.FetchRequest) wire.ErrorCode {
	sessions := f.session.sessions
	switch {
	case f.call.Version < fetchInSessions || q.SessionEpoch == finalEpoch:
		sessions.remove(q.SessionID)
		f.addAll(q)
		return wire.None
	case q.SessionEpoch == initialEpoch:
		sessions.remove(q.SessionID)
		f.addAll(q)
		if f.inSession = sessions.create(f); f.inSession != nil {
			f.sessionID = f.inSession.id
		}
		return wire.None
	}
	return sessions.resume(f, q)
}

// addAll adds each partition of a request once. If a partition appears twice, the last offset applies, as in Kafka.
func (f *fetchAnswer) addAll(q *wire.FetchRequest) {
	image := f.session.opts.Metadata.Image()
	seen := &f.session.parts
	seen.reset()
	for i := range q.Topics {
		t := &q.Topics[i]
		name, id := f.resolve(image, t.Topic, t.TopicID)
		for j := range t.Partitions {
			p := newFetchPart(name, id, &t.Partitions[j])
			if place, isNew := seen.at(p.key(f.byID())); isNew {
				f.parts = append(f.parts, p)
			} else {
				f.parts[place] = p
			}
		}
	}
}

// byID reports whether topics are named by id.
func (f *fetchAnswer) byID() bool { return f.call.Version >= fetchByID }

// resolve returns a topic's name, which does not alias the frame, and its ID. The name is empty for an unknown
// topic ID.
func (f *fetchAnswer) resolve(image *metadata.Image, name string, id model.TopicID) (string, model.TopicID) {
	if f.byID() {
		if t := image.TopicByID(id); t != nil {
			return t.Name, id
		}
		return "", id
	}
	if t := image.Topic(name); t != nil {
		return t.Name, t.ID
	}
	return strings.Clone(name), model.TopicID{}
}

func newFetchPart(name string, id model.TopicID, q *wire.FetchRequestFetchPartition) fetchPart {
	return fetchPart{topic: name, id: id, index: q.Partition, near: model.NoNode, want: partition.ReadRequest{
		From: model.Offset(q.FetchOffset), MaxBytes: int(q.PartitionMaxBytes), Start: model.Offset(q.LogStartOffset),
		CurrentEpoch: max(model.NoEpoch, model.Epoch(q.CurrentLeaderEpoch)), LastEpoch: max(model.NoEpoch, model.Epoch(q.LastFetchedEpoch)),
	}}
}

// look reads all partitions in request order. The first one with records returns at least one whole batch, however
// large (KIP-74).
func (f *fetchAnswer) look() {
	f.release()
	left := f.maxBytes
	image := f.session.opts.Metadata.Image()
	f.copyRate = f.rateOf(image)
	if f.isolation == partition.ReadToLogEnd {
		f.session.copiers.heard(f.follower, image, f.session.opts.Now())
	}
	f.severed = f.isolation != partition.ReadToLogEnd && f.session.isSevered()
	var t *metadata.Topic // The previous partition's topic, which is usually the same.
	var denied error
	for i := range f.parts {
		p := &f.parts[i]
		if i == 0 || p.topic != f.parts[i-1].topic || p.id != f.parts[i-1].id {
			t = f.topic(image, p)
			denied = f.denied(p, t)
		}
		f.lookAt(p, t, denied, left)
		switch {
		case p.missing:
			continue // As in Kafka, a missing partition does not end the wait for the others.
		case p.err != nil || p.read.Diverged != nil || p.near != model.NoNode:
			f.urgent = true
		case p.read.State.FollowerReads && f.isolation == partition.ReadToLogEnd && p.cached != nil && p.cached.known && p.cached.committed < p.read.State.HighWatermark:
			f.urgent = true // The new high watermark may unblock consumers on the follower.
		case f.isolation == partition.ReadToLogEnd && p.cached != nil && p.cached.known && p.cached.logStart < p.read.State.Start:
			f.urgent = true // DeleteRecords may be waiting for this follower.
		}
		n := p.read.View.Size()
		f.exist++
		f.bytes += n
		left = max(0, left-n)
	}
}

// denied returns an error if the caller may not read a topic. A follower must be a node or have CLUSTER_ACTION.
func (f *fetchAnswer) denied(p *fetchPart, t *metadata.Topic) error {
	s, name := f.session, p.topic
	if t != nil {
		name = t.Name // The topic may have been created since the session began.
	}
	switch {
	case t == nil && f.byID(), f.isolation == partition.ReadToLogEnd:
		return nil
	case f.follower.ID != model.NoNode && s.mayCluster(&f.call, acl.ClusterAction):
		return nil
	case f.follower.ID == model.NoNode && s.mayTopic(&f.call, acl.Read, name):
		return nil
	}
	return wire.TopicAuthorizationFailed
}

func (f *fetchAnswer) lookAt(p *fetchPart, t *metadata.Topic, denied error, left int) {
	p.partition, p.read, p.aborted, p.missing, p.near = nil, partition.ReadResult{}, nil, false, model.NoNode
	if denied != nil {
		p.err, p.missing = denied, true
		return
	}
	if p.err = f.find(p, t); p.err != nil {
		return
	}
	switch {
	case f.maxBytes < 0 || p.want.MaxBytes < 0: // Kafka fails on them.
		p.err = wire.UnknownServerError
		return
	case f.follower.ID != model.NoNode && f.isolation != partition.ReadToLogEnd: // A replica ID from a client that is not a node.
		p.err = wire.NotLeaderOrFollower
		return
	}
	p.inSync = f.follower.ID != model.NoNode && slices.Contains(t.Partitions[p.index].ISR, f.follower.ID)
	want := p.want
	want.Isolation = f.isolation
	// A follower that requests no bytes is only reporting its position: see partition.Held.
	want.MinOneBatch = f.bytes == 0 && (want.MaxBytes > 0 || f.isolation != partition.ReadToLogEnd)
	want.MaxBytes = min(want.MaxBytes, left)
	if held := f.session.copies.wait(f, p); held > 0 {
		f.held = max(f.held, held)
		want.MaxBytes, want.MinOneBatch = 0, false
	}
	want.Follower, want.Synced, want.Now = f.follower, model.NoOffset, f.session.opts.Now()
	if !f.durableStart && p.cached != nil && p.cached.known {
		// Earlier releases report a new log start offset only with their next records, but they have
		// applied the previous response when they fetch again.
		want.Start = max(want.Start, min(p.cached.logStart, want.From))
	}
	want.AllowFollower = f.call.Version >= fetchNear && f.isolation != partition.ReadToLogEnd
	if p.near = f.nearest(p, t); p.near != model.NoNode {
		p.read.State, p.err = p.partition.State(want.CurrentEpoch)
		return
	}
	if p.read, p.err = p.partition.Read(want); p.err != nil {
		return
	}
	if f.severed && p.want.From >= p.read.State.Readable(f.isolation) && f.session.mayBeLedElsewhere(t.Partitions[p.index]) {
		p.err = wire.NotLeaderOrFollower
		return
	}
	if f.isolation != partition.ReadCommitted || p.read.View.Size() == 0 {
		return
	}
	if p.aborted, p.err = p.partition.Aborted(want.From, p.read.View.End()); p.err != nil {
		p.read.View.Close() // Records must not be returned without the aborted transactions.
		p.read.View = commitlog.View{}
	}
}

// topic finds a partition's topic, or nil.
func (f *fetchAnswer) topic(image *metadata.Image, p *fetchPart) *metadata.Topic {
	if f.byID() {
		return image.TopicByID(p.id)
	}
	return image.Topic(p.topic)
}

// find looks up the local replica, and distinguishes an unknown topic ID from an unknown partition.
func (f *fetchAnswer) find(p *fetchPart, t *metadata.Topic) error {
	switch {
	case t == nil && f.byID():
		p.missing = true
		return wire.UnknownTopicID
	case t == nil || p.index < 0 || int(p.index) >= len(t.Partitions):
		p.missing = true
		return wire.UnknownTopicOrPartition
	}
	var err error
	p.partition, err = f.session.opts.Replicas.Partition(model.Partition{Topic: t.Name, Index: p.index})
	return err
}

// enough reports whether the response can be sent now.
func (f *fetchAnswer) enough() bool {
	nothing := f.exist == 0 && f.watch() == nil // A follower would fetch again at once.
	return f.wait <= 0 || nothing || f.bytes >= f.minBytes || f.urgent
}

// watch returns the watch of a follower's session, or nil.
func (f *fetchAnswer) watch() *watch {
	if f.inSession == nil {
		return nil
	}
	return f.inSession.watch
}

// release closes the views of the last read.
func (f *fetchAnswer) release() {
	for i := range f.parts {
		f.parts[i].read.View.Close()
		f.parts[i].read.View = commitlog.View{}
	}
	f.bytes, f.exist, f.urgent, f.held = 0, 0, false, 0
}

// park waits for more records in any partition.
func (f *fetchAnswer) park() {
	now := f.session.opts.Now()
	f.call.park(now)
	f.deadline = now.Add(f.wait)
	f.parked = true
	f.setAlarm(now)
	f.await()
	f.call.a.Park(f)
}

// setAlarm schedules a Poll for the deadline or the end of throttling, whichever is first.
func (f *fetchAnswer) setAlarm(now time.Time) {
	wait := f.deadline.Sub(now)
	if f.held > 0 {
		wait = min(wait, f.held)
	}
	f.alarm.set(wait, f.call.a)
}

// await registers for new data at all partitions, and holds no records while waiting.
func (f *fetchAnswer) await() {
	if w := f.watch(); w != nil {
		late := w.wake(f.call.a)
		if w.stay(f.parts, f.session.opts.Now()) || late {
			f.call.a.Wake()
		}
		f.release()
		return
	}
	lacking := int64(f.minBytes - f.bytes)
	f.release()
	f.need = partition.NewFetchWait(f.call.a, lacking, f.isolation)
	for i := range f.parts {
		p := &f.parts[i]
		if p.partition != nil && !p.partition.AwaitData(p.read.State, f.need) {
			f.call.a.Wake()
		}
	}
}

func (f *fetchAnswer) forget() {
	if w := f.watch(); w != nil {
		w.wake(nil)
		return
	}
	for i := range f.parts {
		if p := f.parts[i].partition; p != nil {
			p.CancelAwaitData(f.need)
		}
	}
}

// Poll reads the partitions again. See [listener.Pending].
func (f *fetchAnswer) Poll(a *listener.Answer) {
	f.forget()
	if f.watch() != nil {
		f.askAgain()
	}
	f.look()
	hurried := f.watch() != nil && a.Hurried() // The follower has sent another request.
	if f.enough() || hurried || !f.session.opts.Now().Before(f.deadline) {
		f.alarm.stop()
		f.send()
		return
	}
	if f.held > 0 {
		f.setAlarm(f.session.opts.Now())
	}
	f.await()
}

// Cancel forgets the waits of a connection that has ended.
func (f *fetchAnswer) Cancel() {
	f.session.stats.unanswered(f.call.Key)
	f.alarm.stop()
	f.forget()
	f.unseen()
	f.release()
	f.leave()
}

// unseen makes the next fetch of a follower's session read all partitions, because this fetch's results were never
// sent.
func (f *fetchAnswer) unseen() {
	if w := f.watch(); w != nil {
		w.looked = time.Time{}
	}
}

// refuse responds with a top-level error.
func (f *fetchAnswer) refuse(e wire.ErrorCode) {
	f.session.stats.FetchErrors.Add(1)
	r := wire.NewFetchResponse()
	r.ErrorCode = int16(e)
	f.session.reply(&f.call, r)
	f.free()
}

// refuseAll sets an error on every partition and at the top level, as Kafka does when a request throws.
func (f *fetchAnswer) refuseAll(q *wire.FetchRequest) {
	f.addAll(q)
	f.failed = wire.UnknownServerError
	for i := range f.parts {
		f.parts[i].err, f.parts[i].missing = f.failed, true
	}
	f.send()
}

// send sends the response. The listener's Answer takes ownership of the views.
func (f *fetchAnswer) send() {
	s, a := f.session, f.call.a
	now := s.opts.Now()
	if f.charge(now); f.call.wait > 0 {
		f.sendNothing(now)
		return
	}
	f.busy = f.givesWay()
	s.copies.spend(f, now)
	if w := f.watch(); w != nil {
		w.stay(f.parts, now)
	}
	if f.inSession != nil {
		f.parts = f.inSession.answered(f.parts, f.incremental)
	}
	f.missingLast()
	f.nameLeaders()
	out := f.encode(a.Buffer())
	s.stats.FetchedBytes.Add(uint64(f.bytes))
	s.stats.answered(&f.call, now, len(out)+f.bytes)
	f.leave()
	a.Send(out)
	f.free()
}

// charge charges the response's bytes and processing time to the quotas. A throttled client gets no records, so its
// bytes are refunded.
func (f *fetchAnswer) charge(now time.Time) {
	s, c := f.session, &f.call
	s.chargeTime(c, now)
	if f.follower.ID != model.NoNode || !s.throttle.fetch.on.Load() {
		return
	}
	size := float64(f.size())
	c.mute(s.throttle.fetch.charge(now, c.user, c.client, size))
	if c.wait > 0 {
		s.throttle.fetch.refund(now, c.user, c.client, size)
	}
}

// The approximate size of a response without records: overall and per partition.
const (
	fetchOverhead     = 20
	fetchPartOverhead = 45
)

// size estimates the size of the response in bytes.
func (f *fetchAnswer) size() int {
	n := fetchOverhead + f.bytes
	for i := range f.parts {
		if !f.incremental || f.parts[i].read.View.Size() > 0 {
			n += fetchPartOverhead
		}
	}
	return n
}

// sendNothing sends a throttled client the throttle time and no partitions. A fetch session that this request
// created is discarded.
func (f *fetchAnswer) sendNothing(now time.Time) {
	f.unseen()
	f.release()
	if f.inSession != nil && !f.incremental {
		f.session.sessions.remove(f.sessionID)
		f.sessionID = 0
	}
	r := wire.NewFetchResponse()
	r.SessionID = f.sessionID
	f.call.tell(r)
	out, err := wire.AppendResponse(f.call.a.Buffer(), f.call.Version, f.call.CorrelationID, r)
	if err != nil {
		f.session.opts.Log.Error("cannot encode response", "api", f.call.Key, "version", f.call.Version, "err", err)
	}
	f.leave()
	f.session.stats.answered(&f.call, now, len(out))
	f.call.a.Send(out)
	f.free()
}

// missingLast sorts unknown partitions to the end, as Kafka does.
func (f *fetchAnswer) missingLast() {
	isMissing := func(p fetchPart) bool { return p.missing }
	if !slices.ContainsFunc(f.parts, isMissing) {
		return
	}
	slices.SortStableFunc(f.parts, func(a, b fetchPart) int {
		switch {
		case a.missing == b.missing:
			return 0
		case a.missing:
			return 1
		}
		return -1
	})
}

// leave releases the fetch session for the next fetch.
func (f *fetchAnswer) leave() {
	if f.inSession != nil {
		f.inSession.leave()
		f.inSession = nil
	}
}

func (f *fetchAnswer) free() {
	clear(f.parts[:min(cap(f.parts), keptParts)])
	f.parts = f.parts[:0]
	f.need = nil
	if cap(f.parts) <= keptParts {
		f.session.fetches.put(f)
	}
}

// keptParts is the most partitions that a request may have for its memory to be reused.
const keptParts = 256

// byTopic calls each for every run of partitions of one topic.
func (f *fetchAnswer) byTopic(each func(parts []fetchPart)) (topics int) {
	rest := f.parts
	for len(rest) > 0 {
		n := slices.IndexFunc(rest, func(p fetchPart) bool { return p.topic != rest[0].topic || p.id != rest[0].id })
		if n < 0 {
			n = len(rest)
		}
		topics++
		if each != nil {
			each(rest[:n])
		}
		rest = rest[n:]
	}
	return topics
}
