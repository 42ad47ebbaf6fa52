package differential

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The outcomes of a step other than a response.
const (
	closed = "closed"
	silent = "silent"
)

// outcome is the result of one request.
type outcome struct {
	step     string
	version  int16
	response any // a tree of maps, lists and plain values, normalised; or closed or silent
}

// broker is the server that a script runs against.
type broker interface {
	address() string
	restart(kill bool) error
	// breakDir replaces a data directory with a file, and restoreDir undoes that. Both restart the broker cleanly,
	// unless running is set.
	breakDir(dir string, running bool) error
	restoreDir(dir string) error
	// settle waits until acknowledged changes have taken effect on the broker.
	settle()
}

// runner plays a script against a broker.
type runner struct {
	broker   broker
	conn     net.Conn
	sequence int32
	scope    scope
	last     wire.Response
	names    *normalizer
	outcomes []outcome
	others   map[string]*runner // further connections, by name
	pending  *pendingRequest    // the request whose response has not been read

	nextGroupRecord int64 // the offset in __consumer_offsets at which group-records continues
	nextShareRecord int64 // the offset in __share_group_state at which share-records continues
}

// waitTimeout bounds every wait for the broker. No comparison depends on it.
const waitTimeout = time.Minute

// play runs a script and returns its outcomes.
func play(s *script, b broker, n *normalizer) ([]outcome, error) {
	r := &runner{broker: b, scope: scope{"dir": n.dir}, names: n}
	defer r.disconnect()
	for i := range s.steps {
		st := &s.steps[i]
		if err := r.step(st); err != nil {
			return r.outcomes, fmt.Errorf("%s:%d: %s: %w", s.name, st.line, st.label(), err)
		}
	}
	return r.outcomes, nil
}

func (r *runner) step(s *step) error {
	switch s.verb {
	case "answered":
		return r.readPending(s.args[0])
	case "group":
		return r.group(s)
	case "group-records":
		return r.groupRecords(s)
	case "initialized":
		return r.initialized(s)
	case "share-coordinator":
		return r.shareCoordinator()
	case "share-records":
		return r.shareRecords(s)
	case "topic":
		return r.createTopic(s)
	case "await":
		return r.await(s.args[0])
	case "gone":
		return r.awaitDeleted(s.args[0])
	case "producer":
		return r.producer(s.args[0])
	case "save":
		return r.save(s.args)
	case "raw":
		return r.raw(s)
	case "transaction":
		return r.transaction(s)
	case "coordinator":
		return r.coordinator(s)
	case "ended":
		return r.ended(s.args[0])
	case "stable":
		return r.awaitOffset(s, -1)
	case "evicted":
		return r.awaitOffset(s, -4)
	case "wait":
		ms, err := strconv.Atoi(s.args[0])
		time.Sleep(time.Duration(ms) * time.Millisecond)
		return err
	case "settled":
		r.broker.settle()
		return nil
	case "restart", "kill":
		r.disconnect()
		return r.broker.restart(s.verb == "kill")
	case "break":
		r.disconnect()
		return r.broker.breakDir(s.args[0], false)
	case "ruin":
		return r.broker.breakDir(s.args[0], true)
	case "mend":
		r.disconnect()
		return r.broker.restoreDir(s.args[0])
	case "moved":
		return r.moved(s)
	case "allow", "deny":
		return r.createACL(s)
	case "offline":
		return r.offline(s)
	case "brokers":
		return r.brokers(s.args)
	case "voters":
		return r.voters(s.args)
	case "placed":
		return r.awaitReplicas(s.args)
	case "led":
		return r.awaitLeader(s.args)
	case "stop", "start":
		return r.switchNode(s)
	}
	for _, user := range strings.Split(s.options["by"], "+") {
		for v := s.first; v <= s.last; v++ {
			if err := r.call(s, v, user); err != nil {
				return fmt.Errorf("version %d: %w", v, err)
			}
		}
	}
	return nil
}

// call sends a step's request in one version, as the given user or unauthenticated.
func (r *runner) call(s *step, version int16, user string) error {
	r.scope["v"] = int64(version)
	req := s.api.NewRequest()
	req.Reset()
	if s.body != nil {
		if err := r.scope.fill(reflect.ValueOf(req).Elem(), s.body); err != nil {
			return err
		}
	}
	body, err := req.AppendTo(nil, version)
	if err != nil {
		return err
	}
	if body, err = s.corrupt(body); err != nil {
		return err
	}
	headerVersion := version
	if as := s.options["as"]; as != "" {
		n, err := strconv.ParseInt(as, 10, 16)
		if err != nil {
			return err
		}
		headerVersion = int16(n)
	}
	r.sequence++
	h := wire.RequestHeader{Key: req.Key(), Version: headerVersion, CorrelationID: r.sequence, ClientID: s.clientID()}
	frame := wire.AppendFrame(nil, append(wire.AppendRequestHeader(nil, h), body...))
	if p, ok := req.(*wire.ProduceRequest); ok && p.Acks == 0 {
		frame = append(frame, r.probe()...)
	}
	o := &pendingRequest{s.label(), req, version, headerVersion, h.CorrelationID}
	if on := s.options["later"]; on != "" {
		return r.on(on).sendPending(o, frame)
	}
	on := r
	if id := s.options["node"]; id != "" {
		n, err := strconv.Atoi(id)
		if err != nil {
			return err
		}
		if on, err = r.node(n); err != nil {
			return err
		}
	}
	if user != "" {
		if on, err = r.connectAs(user); err != nil {
			return err
		}
		o.step += byUser + user
	}
	payload, err := on.exchange(frame)
	if err != nil {
		return err
	}
	return r.note(on, o, payload)
}

// byUser separates a step's label from its user.
const byUser = ", by "

// note records the outcome of a request that was sent on some connection.
func (r *runner) note(on *runner, o *pendingRequest, payload []byte) error {
	response, err := on.read(payload, o.req, o.headerVersion, o.correlation)
	if err != nil {
		return err
	}
	r.last = on.last
	r.outcomes = append(r.outcomes, outcome{o.step, o.version, response})
	return nil
}

func (s *step) clientID() *string {
	id, given := s.options["client"]
	switch {
	case !given:
		id = "differential"
	case id == "null":
		return nil
	}
	return &id
}

func (s *step) corrupt(body []byte) ([]byte, error) {
	if cut := s.options["cut"]; cut != "" {
		n, err := strconv.Atoi(cut)
		if err != nil || n > len(body) {
			return nil, fmt.Errorf("cannot cut %s bytes of %d", cut, len(body))
		}
		body = body[:len(body)-n]
	}
	extra, err := hex.DecodeString(s.options["add"])
	return append(body, extra...), err
}

// probe returns a request that every broker responds to. If its response comes first, the previous request got none.
func (r *runner) probe() []byte {
	h := wire.RequestHeader{CorrelationID: -r.sequence}
	frame, err := wire.AppendRequest(nil, h, wire.NewApiVersionsRequest())
	if err != nil {
		panic(err)
	}
	return frame
}

// exchange sends a frame and returns the next one that comes, or nil if the broker closes the connection.
func (r *runner) exchange(frame []byte) ([]byte, error) {
	if err := r.dial(); err != nil {
		return nil, err
	}
	// The broker may close before it has read everything, which the read below detects.
	_, writeErr := r.conn.Write(frame)
	payload, err := readFrame(r.conn)
	if err != nil && (isClosed(err) || writeErr != nil && !errors.Is(err, errTimeout)) {
		r.disconnect()
		return nil, nil
	}
	return payload, err
}

// dial connects if necessary, and extends the connection's deadline.
func (r *runner) dial() error {
	if r.conn == nil {
		c, err := net.DialTimeout("tcp", r.broker.address(), waitTimeout)
		if err != nil {
			return err
		}
		r.conn = c
	}
	return r.conn.SetDeadline(time.Now().Add(waitTimeout))
}

var errTimeout = errors.New("timed out waiting for a response")

func readFrame(c net.Conn) ([]byte, error) {
	size := make([]byte, wire.FrameSizeBytes)
	if _, err := io.ReadFull(c, size); err != nil {
		return nil, timeout(err)
	}
	payload := make([]byte, binary.BigEndian.Uint32(size))
	_, err := io.ReadFull(c, payload)
	return payload, timeout(err)
}

func timeout(err error) error {
	if n, ok := err.(net.Error); ok && n.Timeout() {
		return errTimeout
	}
	return err
}

func isClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || strings.Contains(err.Error(), "connection reset") || strings.Contains(err.Error(), "broken pipe")
}

func (r *runner) disconnect() {
	for _, other := range r.others {
		other.disconnect()
	}
	if r.conn != nil {
		r.conn.Close()
		r.conn = nil
	}
}

// read decodes a response. An ApiVersions request in an unsupported version gets a version 0 response.
func (r *runner) read(payload []byte, req wire.Request, version int16, correlation int32) (any, error) {
	if payload == nil {
		return closed, nil
	}
	got := int32(binary.BigEndian.Uint32(payload))
	if got == -correlation {
		return silent, nil
	}
	if got != correlation {
		return nil, fmt.Errorf("response to request %d, want %d", got, correlation)
	}
	if p, ok := req.(*wire.ProduceRequest); ok && p.Acks == 0 {
		if _, err := readFrame(r.conn); err != nil { // the response to the probe
			return nil, err
		}
	}
	reader := wire.NewReader(payload)
	if _, err := wire.ReadResponseHeader(reader, req.Key(), version); err != nil {
		return nil, err
	}
	if api, _ := wire.LookupAPI(req.Key()); version > api.MaxVersion {
		version = 0
	}
	resp := req.NewResponse()
	resp.Reset()
	if err := wire.ReadExactly(reader, resp, version); err != nil {
		return nil, err
	}
	r.last = resp
	if throttled(resp) { // Kafka mutes the connection for a long time.
		r.disconnect()
	}
	return r.names.tree(resp), nil
}

func throttled(resp wire.Response) bool {
	f := reflect.ValueOf(resp).Elem().FieldByName("ThrottleTimeMs")
	return f.IsValid() && f.Int() > 0
}

// request sends a setup request in the newest version.
func request[R wire.Response](r *runner, req wire.Request) (resp R, err error) {
	api, _ := wire.LookupAPI(req.Key())
	return requestVersion[R](r, req, api.MaxVersion)
}

func requestVersion[R wire.Response](r *runner, req wire.Request, version int16) (resp R, err error) {
	r.sequence++
	id := "setup"
	h := wire.RequestHeader{Version: version, CorrelationID: r.sequence, ClientID: &id}
	frame, err := wire.AppendRequest(nil, h, req)
	if err != nil {
		return resp, err
	}
	payload, err := r.exchange(frame)
	if err != nil {
		return resp, err
	}
	if payload == nil {
		return resp, errors.New("the broker closed the connection")
	}
	reader := wire.NewReader(payload)
	if _, err := wire.ReadResponseHeader(reader, req.Key(), version); err != nil {
		return resp, err
	}
	resp = req.NewResponse().(R)
	return resp, wire.ReadExactly(reader, resp, version)
}

func (r *runner) createTopic(s *step) error {
	if where := s.options["on"]; where != "" {
		return r.createAssigned(s.args[0], where)
	}
	req := wire.NewCreateTopicsRequest()
	t := wire.CreateTopicsRequestCreatableTopic{Name: s.args[0], NumPartitions: 1, ReplicationFactor: 1}
	for name, value := range s.options {
		if name == "partitions" {
			n, err := strconv.ParseInt(value, 10, 32)
			if err != nil {
				return err
			}
			t.NumPartitions = int32(n)
			continue
		}
		t.Configs = append(t.Configs, wire.CreateTopicsRequestCreatableTopicConfig{Name: name, Value: &value})
	}
	req.Topics = append(req.Topics, t)
	resp, err := request[*wire.CreateTopicsResponse](r, req)
	if err != nil {
		return err
	}
	if code := wire.ErrorCode(resp.Topics[0].ErrorCode); code != wire.None {
		return fmt.Errorf("%w: %s", code, or(resp.Topics[0].ErrorMessage, ""))
	}
	return r.await(s.args[0])
}

// await waits until a topic is known and all its partitions are available. Kafka creates partitions after it has
// responded.
func (r *runner) await(topic string) error {
	var last error
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		t, err := r.describe(topic)
		if err != nil {
			return err
		}
		if err = r.checkAvailable(t); err == nil {
			r.scope[topic] = t.TopicID
			r.names.topic(t.TopicID)
			return nil
		}
		last = err
	}
	return fmt.Errorf("%s does not become ready: %w", topic, last)
}

func (r *runner) describe(topic string) (*wire.MetadataResponseTopic, error) {
	req := wire.NewMetadataRequest()
	req.AllowAutoTopicCreation = false
	req.Topics = []wire.MetadataRequestTopic{{Name: &topic}}
	resp, err := request[*wire.MetadataResponse](r, req)
	if err != nil {
		return nil, err
	}
	return &resp.Topics[0], nil
}

// checkAvailable returns an error if a topic is not available yet.
func (r *runner) checkAvailable(t *wire.MetadataResponseTopic) error {
	if t.ErrorCode != 0 || len(t.Partitions) == 0 {
		return fmt.Errorf("the Metadata response has %w, %d partitions", wire.ErrorCode(t.ErrorCode), len(t.Partitions))
	}
	req := wire.NewListOffsetsRequest()
	req.ReplicaID = -1
	topic := wire.ListOffsetsRequestListOffsetsTopic{Name: *t.Name}
	for _, p := range t.Partitions {
		topic.Partitions = append(topic.Partitions, wire.ListOffsetsRequestListOffsetsPartition{PartitionIndex: p.PartitionIndex, CurrentLeaderEpoch: -1, Timestamp: -1})
	}
	req.Topics = append(req.Topics, topic)
	resp, err := request[*wire.ListOffsetsResponse](r, req)
	if err != nil {
		return err
	}
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 {
			return fmt.Errorf("ListOffsets: %w", wire.ErrorCode(p.ErrorCode))
		}
	}
	return nil
}

func (r *runner) awaitDeleted(topic string) error {
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		t, err := r.describe(topic)
		if err != nil {
			return err
		}
		if wire.ErrorCode(t.ErrorCode) == wire.UnknownTopicOrPartition {
			return nil
		}
	}
	return fmt.Errorf("%s does not go away", topic)
}

func wireError(code int16) error {
	if code == 0 {
		return nil
	}
	return wire.ErrorCode(code)
}

// save stores a field of the last response under a name.
func (r *runner) save(args []string) error {
	if len(args) != 3 || args[1] != "=" || r.last == nil {
		return errors.New("save wants NAME = PATH, after an answer")
	}
	v := reflect.ValueOf(r.last).Elem()
	for _, part := range strings.Split(args[2], ".") {
		if n, err := strconv.Atoi(part); err == nil {
			if v.Kind() != reflect.Slice || n >= v.Len() {
				return fmt.Errorf("the last response has no %s", args[2])
			}
			v = v.Index(n)
			continue
		}
		if v = v.FieldByName(part); !v.IsValid() {
			return fmt.Errorf("the last response has no %s", args[2])
		}
	}
	r.scope[args[0]] = v.Interface()
	if id, ok := v.Interface().(model.UUID); ok {
		r.names.topic(id)
	}
	return nil
}

// raw sends bytes on a new connection, half-closes it, and records the outcome.
func (r *runner) raw(s *step) error {
	b, as, version, err := r.rawBytes(s.args)
	if err != nil {
		return err
	}
	other := &runner{broker: r.broker, names: r.names, scope: r.scope}
	defer other.disconnect()
	c, err := net.DialTimeout("tcp", r.broker.address(), waitTimeout)
	if err != nil {
		return err
	}
	other.conn = c
	if _, err := c.Write(b); err == nil {
		c.(*net.TCPConn).CloseWrite()
	}
	payload, err := other.exchange(nil)
	if err != nil {
		return err
	}
	var response any = closed
	switch {
	case payload != nil && as != nil:
		response, err = other.read(payload, as, version, int32(binary.BigEndian.Uint32(payload)))
	case payload != nil:
		response = hex.EncodeToString(payload)
	}
	r.outcomes = append(r.outcomes, outcome{s.label(), 0, response})
	return err
}

func (r *runner) rawBytes(tokens []string) (b []byte, as wire.Request, version int16, err error) {
	frame := false
	for _, token := range tokens {
		kind, value, _ := strings.Cut(token, "=")
		if kind == "as" {
			name, v, _ := strings.Cut(value, ":")
			as = wire.NewMessage(name + "Request").(wire.Request)
			var n int64
			n, err = strconv.ParseInt(v, 10, 16)
			version = int16(n)
		} else if kind == "frame" {
			frame = true
		} else {
			b, err = appendToken(b, kind, value)
		}
		if err != nil {
			return nil, nil, 0, fmt.Errorf("%s: %w", token, err)
		}
	}
	if frame {
		b = wire.AppendFrame(nil, b)
	}
	return b, as, version, nil
}

func appendToken(b []byte, kind, value string) ([]byte, error) {
	switch kind {
	case "str":
		return append(b, value...), nil
	case "hex":
		more, err := hex.DecodeString(value)
		return append(b, more...), err
	}
	n, err := strconv.ParseInt(value, 0, 64)
	switch kind {
	case "i8":
		b = append(b, byte(n))
	case "i16":
		b = binary.BigEndian.AppendUint16(b, uint16(n))
	case "i32":
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	case "i64":
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	case "zeros":
		b = append(b, make([]byte, n)...)
	default:
		err = errors.New("no such token")
	}
	return b, err
}
