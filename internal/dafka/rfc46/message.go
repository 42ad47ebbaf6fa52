package rfc46

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"
	"math"
)

// Kind is the first byte of a message. A subscription is a kind and the start of
// a topic.
type Kind byte

// The nine messages. P is a producer, C a consumer, W a store's writer and R its
// reader.
const (
	Record        Kind = 'M' // P → C, W; has a content frame.
	DirectRecord  Kind = 'D' // P or R → requester; has a content frame.
	Fetch         Kind = 'F' // C or W → P and all R.
	Ack           Kind = 'K' // From a store's writer to a producer.
	Head          Kind = 'H' // From a producer to consumers and store writers.
	DirectHead    Kind = 'E' // From a store's reader to a consumer.
	GetHeads      Kind = 'G' // From a consumer to a store's reader.
	ConsumerHello Kind = 'W' // From a consumer to a store's reader.
	StoreHello    Kind = 'L' // From a store's reader to a consumer.
)

// The messages that Barnabas adds. Other nodes do not subscribe to them, and so never receive them.
const (
	Seek      Kind = 'S' // C or P → P and all R: which records have at least this age?
	Position  Kind = 'P' // The response to a Seek.
	HeadsEnd  Kind = 'T' // From a store's reader, after the last response to a request for heads.
	GetEnd    Kind = 'Q' // P → all R and C: where does my partition end for you?
	End       Kind = 'N' // The response to a GetEnd, or to a Fetch from a store's end on.
	Stores    Kind = 'R' // To all W: the mesh's stores have changed.
	GetEpoch  Kind = 'V' // C or W → all R: which epoch has this record? A store that lacks it responds as to a Fetch.
	EpochOf   Kind = 'Y' // The response to a GetEpoch: a DirectHead whose only tip is that record.
	GetBranch Kind = 'U' // From a bridge to all W: offer the records in my Gaps, or this tip's that my History lacks, as a branch.
)

// HasContent reports whether a second frame with a record's content follows.
func (k Kind) HasContent() bool { return k == Record || k == DirectRecord }

// maxName is the maximum length of a topic, subject or address. The C implementation truncates longer ones.
const maxName = 255

// version is the only protocol version.
const version = 1

// MaxSequence is the highest valid sequence number. Log offsets are int64.
const MaxSequence = math.MaxInt64 - 1

// Errors for malformed messages, which the receiver drops and counts.
var (
	ErrTruncated = errors.New("rfc46: truncated message")
	ErrKind      = errors.New("rfc46: unknown message kind")
	ErrVersion   = errors.New("rfc46: unsupported message version")
	ErrName      = errors.New("rfc46: name is missing, too long, or has a zero byte")
	ErrSequence  = errors.New("rfc46: sequence out of range")
	ErrFrames    = errors.New("rfc46: wrong number of frames")
)

// Message is the first frame of a message. What a field means, and whether it
// has a meaning, depends on the kind:
//
//	               Topic             Address    Subject  Sequence       further
//	Record         subject           producer   subject  its own
//	DirectRecord   requester         producer   subject  its own
//	Fetch          producer          requester  subject  first wanted   Count
//	Ack            producer                     subject  last stored
//	Head           subject           producer   subject  last published
//	DirectHead     requester         producer   subject  last stored    First
//	GetHeads       start of subject  requester
//	ConsumerHello  store's reader    consumer                           Topics
//	StoreHello     consumer          reader
//	Seek           producer          requester  subject  any number
//	Position       requester         producer   subject  end of the old First: the Seek's number
//	HeadsEnd       requester         reader                             Count of heads
//	GetEnd         subject           producer
//	End            requester         producer   subject  the Fetch's    First: the end
//	Stores
//	GetEpoch       producer          requester  subject  the record
//	EpochOf        requester         producer   subject  last stored    First
//	GetBranch                        producer   subject  the tip
//
// The slices of a message that was parsed are parts of its frame.
type Message struct {
	Kind Kind
	// Count is how many records are wanted.
	Count    uint32
	Topic    []byte
	Address  []byte
	Subject  []byte
	Sequence uint64
	// First, if nonzero, reports that the requested records before it are no longer available. It is a Barnabas
	// extension: eight bytes after the last field, which the C implementation ignores.
	First  uint64
	Topics Topics
	// Age, Epoch and Detail are extensions too. Age and Epoch are those of the record at Sequence or, in a Position, before it.
	// A Fetch with an Epoch asks only for that one's records.
	Age    Age
	Epoch  Epoch
	Detail *Detail
}

// shape lists the fields that a message kind has in addition to its topic.
type shape struct{ known, address, subject, sequence, count, first, topics bool }

func (k Kind) shape() shape {
	switch k {
	case Record, DirectRecord, Head, Seek, GetEpoch, GetBranch:
		return shape{known: true, address: true, subject: true, sequence: true}
	case HeadsEnd:
		return shape{known: true, address: true, count: true}
	case DirectHead, Position, End, EpochOf:
		return shape{known: true, address: true, subject: true, sequence: true, first: true}
	case Fetch:
		return shape{known: true, address: true, subject: true, sequence: true, count: true}
	case Ack:
		return shape{known: true, subject: true, sequence: true}
	case Stores:
		return shape{known: true}
	case GetHeads, StoreHello, GetEnd:
		return shape{known: true, address: true}
	case ConsumerHello:
		return shape{known: true, address: true, topics: true}
	}
	return shape{}
}

// Append appends the first frame of m. Names must have at most 255 bytes, none
// of them zero; see [CheckName].
func Append(dst []byte, m *Message) []byte {
	s := m.Kind.shape()
	dst = append(dst, byte(m.Kind))
	dst = append(dst, m.Topic...)
	dst = append(dst, 0, version)
	if s.address {
		dst = append(append(dst, byte(len(m.Address))), m.Address...)
	}
	if s.subject {
		dst = append(append(dst, byte(len(m.Subject))), m.Subject...)
	}
	if s.sequence {
		dst = binary.BigEndian.AppendUint64(dst, m.Sequence)
	}
	if s.count {
		dst = binary.BigEndian.AppendUint32(dst, m.Count)
	}
	if s.first && (m.First > 0 || m.isExtended()) {
		dst = binary.BigEndian.AppendUint64(dst, m.First)
	}
	if s.topics {
		dst = m.Topics.appendTo(dst)
	} else if m.isExtended() {
		dst = m.appendExtension(dst)
	}
	return dst
}

// NamesLength returns the number of bytes before the sequence number in the frame of a record.
func (m *Message) NamesLength() int {
	const framing = 5 // The kind, the topic's zero byte, the version and two lengths.
	return framing + len(m.Topic) + len(m.Address) + len(m.Subject)
}

// CheckName returns [ErrName] if name is not valid as a topic or address in a message.
func CheckName(name string) error {
	for i := range len(name) {
		if name[i] == 0 {
			return ErrName
		}
	}
	if len(name) > maxName {
		return ErrName
	}
	return nil
}

// Parse decodes a first frame into m, whose slices then alias frame. Like the C implementation, it ignores unknown
// trailing bytes.
func (m *Message) Parse(frame []byte) error {
	if len(frame) == 0 {
		return ErrTruncated
	}
	*m = Message{Kind: Kind(frame[0])}
	s := m.Kind.shape()
	if !s.known {
		return ErrKind
	}
	rest := frame[1:]
	end := bytes.IndexByte(rest[:min(len(rest), maxName+1)], 0)
	if end < 0 && len(rest) > maxName {
		return ErrName
	}
	if end < 0 || len(rest) < end+2 {
		return ErrTruncated
	}
	if rest[end+1] != version {
		return ErrVersion
	}
	m.Topic = rest[:end:end]
	return m.parseFields(rest[end+2:], s)
}

func (m *Message) parseFields(rest []byte, s shape) (err error) {
	if s.address {
		if m.Address, rest, err = cutName(rest); err != nil {
			return err
		}
		if len(m.Address) == 0 {
			return ErrName
		}
	}
	if s.subject {
		if m.Subject, rest, err = cutName(rest); err != nil {
			return err
		}
	}
	if s.sequence {
		if len(rest) < 8 {
			return ErrTruncated
		}
		if m.Sequence = binary.BigEndian.Uint64(rest); m.Sequence > MaxSequence {
			return ErrSequence
		}
		rest = rest[8:]
	}
	if s.count {
		if len(rest) < 4 {
			return ErrTruncated
		}
		m.Count, rest = binary.BigEndian.Uint32(rest), rest[4:]
	}
	if s.first && len(rest) >= 8 {
		if m.First = binary.BigEndian.Uint64(rest); m.First > MaxSequence+1 {
			return ErrSequence
		}
		rest = rest[8:]
	}
	if s.topics {
		m.Topics, err = cutTopics(rest)
	} else if len(rest) > 0 && rest[0] == extensionTag {
		err = m.parseExtension(rest[1:])
	}
	return err
}

// ParseFrames parses a complete message, and returns its content frame if it has one.
func (m *Message) ParseFrames(frames [][]byte) (content []byte, err error) {
	if len(frames) == 0 {
		return nil, ErrFrames
	}
	if err := m.Parse(frames[0]); err != nil {
		return nil, err
	}
	if !m.Kind.HasContent() {
		if len(frames) != 1 {
			return nil, ErrFrames
		}
		return nil, nil
	}
	if len(frames) != 2 {
		return nil, ErrFrames
	}
	return frames[1], nil
}

// cutName splits a string with a one-byte length prefix off the front of b.
func cutName(b []byte) (name, rest []byte, err error) {
	if len(b) == 0 || len(b) < 1+int(b[0]) {
		return nil, nil, ErrTruncated
	}
	end := 1 + int(b[0])
	name = b[1:end:end]
	if bytes.IndexByte(name, 0) >= 0 {
		return nil, nil, ErrName
	}
	return name, b[end:], nil
}

// Topics is the encoded name list of a ConsumerHello, without its count. Each name has a four-byte length prefix.
type Topics []byte

// MakeTopics encodes a list of names.
func MakeTopics(names ...string) Topics {
	var t Topics
	for _, name := range names {
		t = binary.BigEndian.AppendUint32(t, uint32(len(name)))
		t = append(t, name...)
	}
	return t
}

// All iterates over the names, which alias t.
func (t Topics) All() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(t) > 0 {
			end := 4 + int(binary.BigEndian.Uint32(t))
			if !yield(t[4:end:end]) {
				return
			}
			t = t[end:]
		}
	}
}

// Len returns the number of names.
func (t Topics) Len() int {
	n := 0
	for range t.All() {
		n++
	}
	return n
}

func (t Topics) appendTo(dst []byte) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(t.Len())), t...)
}

// cutTopics validates a count-prefixed name list and returns it without the count.
func cutTopics(b []byte) (Topics, error) {
	if len(b) < 4 {
		return nil, ErrTruncated
	}
	count, b := binary.BigEndian.Uint32(b), b[4:]
	end := 0
	for range count {
		if len(b)-end < 4 {
			return nil, ErrTruncated
		}
		size := binary.BigEndian.Uint32(b[end:])
		if size > maxName {
			return nil, ErrName
		}
		if len(b)-end-4 < int(size) {
			return nil, ErrTruncated
		}
		if bytes.IndexByte(b[end+4:end+4+int(size)], 0) >= 0 {
			return nil, ErrName
		}
		end += 4 + int(size)
	}
	return Topics(b[:end:end]), nil
}
