package differential

import (
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// Each group member needs its own connection, because the broker delays some responses until other members act.

// pendingRequest is a request whose response has not been read yet.
type pendingRequest struct {
	step                   string
	req                    wire.Request
	version, headerVersion int16
	correlation            int32
}

// on returns the connection with the given name. It has its own correlation IDs.
func (r *runner) on(name string) *runner {
	if r.others == nil {
		r.others = map[string]*runner{}
	}
	if r.others[name] == nil {
		r.others[name] = &runner{broker: r.broker, names: r.names, scope: r.scope}
	}
	return r.others[name]
}

// sendPending sends a request whose response is read by a later step.
func (r *runner) sendPending(o *pendingRequest, frame []byte) error {
	if r.pending != nil {
		return fmt.Errorf("the response to %q was not read", r.pending.step)
	}
	if err := r.dial(); err != nil {
		return err
	}
	r.pending = o
	_, err := r.conn.Write(frame)
	return err
}

// readPending reads the pending response of a connection.
func (r *runner) readPending(name string) error {
	on := r.on(name)
	if on.pending == nil {
		return fmt.Errorf("%s has no pending response", name)
	}
	payload, err := on.exchange(nil)
	if err != nil {
		return err
	}
	o := on.pending
	on.pending = nil
	return r.note(on, o, payload)
}

// group waits until a group is in a state, which shows that the requests of other connections have arrived.
func (r *runner) group(s *step) error {
	if len(s.args) != 2 {
		return errors.New("group wants GROUP and STATE")
	}
	state := ""
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		req := wire.NewDescribeGroupsRequest()
		req.Groups = s.args[:1]
		resp, err := request[*wire.DescribeGroupsResponse](r, req)
		if err != nil {
			return err
		}
		if state = resp.Groups[0].GroupState; state == s.args[1] {
			return nil
		}
	}
	return fmt.Errorf("the group is %q", state)
}
