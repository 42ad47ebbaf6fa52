package zmtp

import (
	"bytes"
	"sync"
)

// Message is a list of one or more frames. Subscription prefixes are matched against the first frame.
type Message [][]byte

// Subscription is a subscription event on an XPUB. Every SUBSCRIBE and CANCEL of every connection is reported, in
// order. When a connection ends, each of its remaining prefixes is reported once as cancelled.
type Subscription struct {
	Prefix    []byte
	Subscribe bool // False for a cancel.
	Count     int  // This connection's reference count for Prefix after the event.
}

// A batch is delivered when it reaches these limits or there is nothing more to read.
const (
	maxBatchMessages = 256
	maxBatchBytes    = 64 << 10
)

// A frame of up to maxCopiedFrame bytes is copied into its batch. A larger frame is read directly into its own
// allocation.
const maxCopiedFrame = 8 << 10

// Batch holds up to 256 messages, or XPUB subscriptions, received together from one peer. The receiver owns it and
// calls Release when done; an unreleased batch is garbage collected. Small frames share memory, so copy a frame to
// keep it for long.
type Batch struct {
	From          *Peer
	Messages      []Message
	Subscriptions []Subscription

	arena  []byte   // Backs small frames and prefixes; replaced when it must grow.
	frames [][]byte // Frames of Messages, then those of the incomplete message.
	open   int      // Index in frames of the incomplete message.
	bytes  int      // Total size of frames.
	ahead  int      // Bytes read but not yet parsed.
}

var batches = sync.Pool{New: func() any { return new(Batch) }}

// Release returns the batch's memory for reuse. The batch and its frames must not be used afterwards.
func (b *Batch) Release() {
	clear(b.Messages)
	clear(b.Subscriptions)
	clear(b.frames)
	*b = Batch{Messages: b.Messages[:0], Subscriptions: b.Subscriptions[:0], arena: b.arena[:0], frames: b.frames[:0]}
	batches.Put(b)
}

// Bytes is the size of all complete messages.
func (b *Batch) Bytes() int { return b.bytes }

// add adds a frame, and completes the message if it is the last.
func (b *Batch) add(f frame) {
	body := f.body
	if !f.owned {
		body = b.copyIn(body)
	}
	b.bytes += len(body)
	b.frames = append(b.frames, body)
	if !f.more() {
		b.Messages = append(b.Messages, b.frames[b.open:len(b.frames):len(b.frames)])
		b.open = len(b.frames)
	}
}

// copyIn returns a copy of p that lives as long as the batch.
func (b *Batch) copyIn(p []byte) []byte {
	if len(p) > maxCopiedFrame {
		return bytes.Clone(p)
	}
	if cap(b.arena)-len(b.arena) < len(p) { // Earlier frames keep the old arena alive.
		b.arena = make([]byte, 0, max(len(p), min(max(len(p)+b.ahead, 2*cap(b.arena)), maxBatchBytes)))
	}
	start := len(b.arena)
	b.arena = append(b.arena, p...)
	return b.arena[start:len(b.arena):len(b.arena)]
}

// partial returns the number of frames received for the incomplete message.
func (b *Batch) partial() int { return len(b.frames) - b.open }

// drop discards the incomplete message.
func (b *Batch) drop() {
	for _, f := range b.frames[b.open:] {
		b.bytes -= len(f)
	}
	clear(b.frames[b.open:])
	b.frames = b.frames[:b.open]
}

func (b *Batch) full() bool {
	return len(b.Messages)+len(b.Subscriptions) >= maxBatchMessages || b.bytes >= maxBatchBytes
}

func (b *Batch) empty() bool { return len(b.Messages)+len(b.Subscriptions) == 0 }

// splitIncomplete moves the incomplete message to a new batch, so that b can be delivered.
func (b *Batch) splitIncomplete() *Batch {
	next := batches.Get().(*Batch)
	for _, f := range b.frames[b.open:] {
		next.add(frame{flags: flagMore, body: f, owned: len(f) > maxCopiedFrame})
	}
	b.drop()
	return next
}

func newBatch(from *Peer) *Batch {
	b := batches.Get().(*Batch)
	b.From = from
	b.preallocate(from.lastBatchSize)
	return b
}

// preallocate preallocates space for messages in a batch that has never been used.
func (b *Batch) preallocate(messages int) {
	if b.Messages == nil && messages > 0 {
		b.Messages = make([]Message, 0, messages)
		b.frames = make([][]byte, 0, 2*messages)
	}
}
