package conn

import (
	"bufio"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/wire"
)

// commonVersions returns the versions of an API that both sides support, or the pinned one.
func (s *session) commonVersions(key wire.Key) (oldest, newest int16, err error) {
	brokerAPI, ok := s.versions[key]
	clientAPI, known := wire.LookupAPI(key)
	if !ok || !known {
		return 0, 0, fmt.Errorf("%w: %s", ErrUnsupported, key)
	}
	oldest, newest = max(clientAPI.MinVersion, brokerAPI.MinVersion), min(clientAPI.MaxVersion, brokerAPI.MaxVersion)
	if oldest > newest {
		return 0, 0, fmt.Errorf("%w: the broker supports %s versions %d to %d, the client %d to %d", ErrUnsupported, key, brokerAPI.MinVersion, brokerAPI.MaxVersion,
			clientAPI.MinVersion, clientAPI.MaxVersion)
	}
	if v, wanted := s.opts.Versions[key]; wanted {
		if v < oldest || v > newest {
			return 0, 0, fmt.Errorf("%w: %s is pinned to version %d, but both sides support only %d to %d", ErrUnsupported, key, v, oldest, newest)
		}
		return v, v, nil
	}
	return oldest, newest, nil
}

// encode chooses a version and encodes the request. If no version has every field that is set, it uses the newest
// one that drops only ignorable fields. With inPlace, large records are not copied.
func (s *session) encode(req wire.Request, inPlace bool) (*call, error) {
	oldest, newest, err := s.commonVersions(req.Key())
	if err != nil {
		return nil, err
	}
	if b, ok := req.(wire.UpTo); ok {
		if req, newest = b.Request, min(newest, b.Version); newest < oldest {
			return nil, fmt.Errorf("%w: the broker does not support %s in version %d or lower", ErrUnsupported, req.Key(), b.Version)
		}
	}
	filled := withKafkaDefaults(req)
	var first error
	for _, whole := range []bool{true, false} {
		for v := newest; v >= oldest; v-- {
			if whole && wire.Omits(filled, v) {
				continue
			}
			c := &call{key: req.Key(), version: v, resp: req.NewResponse()}
			if err := s.encodeFrame(c, filled, inPlace); err == nil {
				return c, nil
			} else if first == nil {
				first = err
			}
			if !errors.As(first, new(*wire.EncodeError)) {
				return nil, first
			}
		}
	}
	return nil, first
}

// encodeFrame encodes the request into the call. Large records may be kept by reference.
func (s *session) encodeFrame(c *call, req wire.Request, inPlace bool) (err error) {
	p, ok := req.(*wire.ProduceRequest)
	if !ok { // Other requests are small.
		c.frame, err = wire.AppendRequest(make([]byte, 0, 192), s.header(c.version), req)
		return err
	}
	c.noResponse = p.Acks == 0
	size := 0
	for i := range p.TopicData {
		for j := range p.TopicData[i].PartitionData {
			size += len(p.TopicData[i].PartitionData[j].Records)
		}
	}
	// In flexible versions the frame continues after the last records, so they are written before the broker can
	// respond.
	if !inPlace || size < minZeroCopyBytes || c.version < 9 {
		c.frame, err = wire.AppendRequest(make([]byte, 0, size+1<<10), s.header(c.version), req)
		return err
	}
	if c.frame, c.cuts, err = wire.AppendProduce(nil, s.header(c.version), p); err != nil {
		return err
	}
	for i := range p.TopicData {
		for j := range p.TopicData[i].PartitionData {
			c.records = append(c.records, p.TopicData[i].PartitionData[j].Records)
		}
	}
	return nil
}

// minZeroCopyBytes is the size of records above which avoiding the copy pays off.
const minZeroCopyBytes = 16 << 10

// write writes the frame and inserts the records at its cuts.
func (c *call) write(w *bufio.Writer) error {
	from := 0
	for i, to := range c.cuts {
		_, _ = w.Write(c.frame[from:to]) // The last Write returns any earlier error.
		_, _ = w.Write(c.records[i])
		from = to
	}
	_, err := w.Write(c.frame[from:])
	c.written.Store(true)
	return err
}

// header never has a null client id, because Kafka 2.8 cannot store a group with such a member.
func (s *session) header(version int16) wire.RequestHeader {
	return wire.RequestHeader{Version: version, ClientID: &s.opts.ClientID}
}
