package record

import (
	"fmt"
	"io"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// windowSize is how many decompressed bytes are processed at a time. Most client batches fit in one window.
	windowSize = 256 << 10
	// maxWide limits a snappy block, which Check has to decompress in one piece. It is sixteen times the default
	// maximum batch size.
	maxWide = 16 << 20
)

// turns limit the concurrent decompression of batches that do not fit one window. Decompression is CPU-bound, so
// running more than there are processors would only slow down other work. The limit also bounds the memory that
// decompression bombs on many connections can take. A goroutine that holds a turn never blocks; it takes a slot of
// bigSlots first.
//
// A zstd decoder allocates the whole window that a frame declares. The few frames that need more than zstdNarrow
// use wideTurns.
var (
	turns     = newTurns(maxTurns, zstdNarrow)
	wideTurns = newTurns(maxTurns/2, zstdStreamWindow)
)

// maxTurns bounds the memory of the turns' encoders and decoders, about ten megabytes per turn.
const maxTurns = 8

func newTurns(most, zstdWindow int) chan *turn {
	n := max(1, min(most, runtime.GOMAXPROCS(0)*most/maxTurns))
	c := make(chan *turn, n)
	for range n {
		c <- &turn{turns: c, zstdWindow: zstdWindow}
	}
	return c
}

// turn holds encoders and decoders that are too large to create or pool per batch.
type turn struct {
	turns      chan *turn
	zstdWindow int
	unzstd     *zstdStream
	zstd       [zstd.SpeedBestCompression + 1]*zstd.Encoder
}

// window exposes the decompressed records of a batch one piece at a time.
type window struct {
	mem   []byte
	data  []byte // Decompressed bytes that were not walked yet.
	from  stream
	whole *Buffer // Backs data instead of mem if the batch was decompressed in one call.
	ended bool    // Nothing follows data.
	total int     // Bytes decompressed so far.
	err   error   // The decompression error, if any.

	panicked bool  // The stream panicked, so its state is unknown.
	turn     *turn // One of turns or wideTurns, if it is held.
}

var windows sync.Pool

// openWindow starts decompression and fills the first window.
func openWindow(c Codec, src []byte) *window {
	w, _ := windows.Get().(*window)
	if w == nil {
		w = &window{mem: make([]byte, windowSize)}
	}
	w.open(c, src)
	if w.err == nil && !w.ended {
		w.fill()
	}
	return w
}

func (w *window) open(c Codec, src []byte) {
	defer w.survive(c)
	if c == Zstd && w.unzstd(src) {
		return
	}
	if c == Zstd {
		from := turns
		if zstdWindow(src) > zstdNarrow {
			from = wideTurns
		}
		w.from, w.err = w.takeTurn(from).openZstd(src)
	} else {
		w.from, w.err = openStream(c, src)
	}
}

// takeTurn waits for a turn, unless one is held.
func (w *window) takeTurn(from chan *turn) *turn {
	if w.turn == nil {
		w.turn = <-from
	}
	return w.turn
}

// survive turns a panic of a third-party decompressor into an error: see
// decompress.
func (w *window) survive(c Codec) {
	if p := recover(); p != nil {
		w.panicked = true
		w.err = fmt.Errorf("%w: %s: panic: %v", ErrCompressed, c, p)
	}
}

// unzstd decompresses a batch that fits the window in one call, which is faster than streaming. It reports whether
// it succeeded.
func (w *window) unzstd(src []byte) (done bool) {
	var h zstd.Header
	if h.Decode(src) != nil {
		h = zstd.Header{} // Let the decoder say what is wrong.
	}
	if h.HasFCS && h.FrameContentSize > windowSize || !h.HasFCS && len(src) > windowSize/2 {
		return false
	}
	w.whole = newBuffer()
	if unzstdAtOnce(w.whole, src, windowSize) {
		w.data, w.total, w.ended = w.whole.b, len(w.whole.b), true
		return true
	}
	w.whole.Release()
	w.whole = nil
	return false
}

// more moves the remaining data to the front and refills the window. It reports whether it added any data.
func (w *window) more() bool {
	if w.ended || w.err != nil {
		return false
	}
	have := len(w.data)
	w.data = w.mem[:copy(w.mem, w.data)]
	w.takeTurn(turns)
	w.fill()
	return w.err == nil && len(w.data) > have
}

// fill decompresses until the window is full or the stream ends. data must start at the front of mem.
func (w *window) fill() {
	defer w.survive(None)
	if w.data == nil {
		w.data = w.mem[:0]
	}
	for len(w.data) < len(w.mem) && !w.ended && w.err == nil {
		n, err := w.from.Read(w.mem[len(w.data):])
		w.data = w.mem[:len(w.data)+n]
		w.total += n
		switch {
		case err == io.EOF:
			w.ended = true
		case err != nil:
			w.err = err
		case w.total > DefaultMaxDecompressed:
			w.err = ErrTooBig
		}
	}
}

// release returns all resources. A stream that panicked is discarded. One that merely failed is reused, or each
// corrupt batch would allocate a new one.
func (w *window) release() {
	w.whole.Release()
	if w.from != nil {
		w.from.release(!w.panicked)
	}
	if w.turn != nil {
		w.turn.turns <- w.turn
	}
	*w = window{mem: w.mem}
	windows.Put(w)
}

// unpack walks the records of a compressed batch through a window. Memory use does not depend on the decompressed
// size, and the first malformed record ends the work.
func (w *walk) unpack(c Codec, src []byte, o *CheckOptions) error {
	in := openWindow(c, src)
	defer in.release()
	w.max = NoTimestamp
	for {
		if in.err != nil {
			return unpackError(in.err)
		}
		n, err := w.some(in.data, in.ended, o)
		if err != nil {
			return err
		}
		in.data = in.data[n:]
		if w.next == w.count {
			break
		}
		if len(in.data) < len(in.mem) {
			in.more()
			continue
		}
		if err := w.huge(in, o); err != nil {
			return err
		}
	}
	if w.gaps && w.search == nil {
		return refuse(Unreadable, messageGaps)
	}
	for len(in.data) == 0 && in.more() { // This also makes the stream verify its trailer.
	}
	w.size = in.total
	switch {
	case in.err != nil:
		return unpackError(in.err)
	case len(in.data) > 0:
		return refuse(InvalidRecord, messageRemaining)
	}
	return nil
}

const messageGaps = "Offsets of compressed records are not consecutive"

// whole reports whether data begins with a whole record, or with bytes that more data cannot make valid.
func whole(data []byte) bool {
	u, p := uvarint(data, 0)
	if p == invalid {
		return len(data) >= maxVarint
	}
	size := int(unzigzag(u))
	return size < 0 || size <= len(data)-p
}

// maxVarint and maxVarlong are the maximum encoded sizes in bytes.
const (
	maxVarint  = 5
	maxVarlong = 10
)

// huge parses a record that starts at the front of the window and is larger than it.
func (w *walk) huge(in *window, o *CheckOptions) error {
	u, start := uvarint(in.data, 0)
	size := int(unzigzag(u))
	if err := w.checkSize(in.data, 0); err != nil {
		return err
	}
	in.data = in.data[start:]
	c := cursor{in: in, left: size}
	c.skip(1) // The attributes byte is unused.
	timestamp := w.base + unzigzag64(c.uvarlong())
	delta := unzigzag(c.uvarint())
	key := c.field()
	c.field()
	for n := c.headers(); n > 0 && !c.bad; n-- {
		c.bad = c.field() < 0 || c.bad
		c.field()
	}
	switch {
	case in.err != nil:
		return unpackError(in.err)
	case c.bad:
		return refuse(InvalidRecord, "Found invalid record structure")
	case c.left != 0:
		return badBody(int32(size), start+size-c.left, start, start+size)
	}
	w.found(entry{timestamp: timestamp, offset: delta, key: key}, o)
	return nil
}

// cursor reads the fields of one record while the window moves over it.
type cursor struct {
	in   *window
	left int  // Bytes of the record that are still to come.
	bad  bool // The record is malformed.
}

// skip steps over n bytes.
func (c *cursor) skip(n int) {
	if n > c.left {
		c.bad = true
	}
	for !c.bad && n > len(c.in.data) {
		n -= len(c.in.data)
		c.left -= len(c.in.data)
		c.in.data = c.in.data[:0]
		c.bad = !c.in.more()
	}
	if !c.bad {
		c.in.data = c.in.data[n:]
		c.left -= n
	}
}

// field skips a length-prefixed field. A negative length means null.
func (c *cursor) field() int32 {
	n := unzigzag(c.uvarint())
	c.skip(max(0, int(n)))
	return n
}

// headers reads how many headers follow.
func (c *cursor) headers() int32 {
	n := unzigzag(c.uvarint())
	c.bad = c.bad || n < 0
	return n
}

func (c *cursor) uvarint() uint32 {
	u, p := uvarint(c.near(), 0)
	c.advance(p)
	return u
}

func (c *cursor) uvarlong() uint64 {
	u, p := uvarlong(c.near(), 0)
	c.advance(p)
	return u
}

// near returns enough bytes for the next varint, but none past the end of the record.
func (c *cursor) near() []byte {
	for len(c.in.data) < min(maxVarlong, c.left) && c.in.more() {
	}
	return c.in.data[:min(len(c.in.data), c.left)]
}

func (c *cursor) advance(p int) {
	if p == invalid {
		c.bad = true
	}
	if !c.bad {
		c.in.data = c.in.data[p:]
		c.left -= p
	}
}
