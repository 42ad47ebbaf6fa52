package commitlog

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Pacer hands the writes of one goroutine to the disk as the scheduler admits them. It starts as many as a turn allows, and
// waits for the last. The zero Pacer starts them all at once.
type Pacer struct {
	// Urgent, if not nil, returns how many bytes to write without waiting for a turn, or 0. It is for writes that
	// acknowledgements are about to depend on.
	Urgent func() int64

	device *Device
	class  iosched.Class
	stream *iosched.Stream
	// expected is the charge for the writes that are announced and not yet started. left is what remains of the turn.
	expected, left int64
}

// NewPacer returns a pacer for a class. If d is nil, it returns the zero Pacer.
func (d *Device) NewPacer(class iosched.Class) *Pacer {
	if d == nil {
		return &Pacer{}
	}
	return &Pacer{device: d, class: class, stream: d.Stream(class)}
}

// isSlowedByLiveIO reports whether the writes wait so long for their turns that much may be appended meanwhile.
func (p *Pacer) isSlowedByLiveIO() bool {
	return p.class == iosched.Background && p.device.LiveFor() > 0 && (p.Urgent == nil || p.Urgent() == 0)
}

// expect announces a write, so that one turn can cover it and those before it.
func (p *Pacer) expect(bytes int64) {
	if bytes > 0 {
		p.expected += max(bytes, iosched.Piece)
	}
}

// Turn ends the previous turn, waits for the next, and returns how many of the wanted bytes it allows. The caller writes them
// and waits for that.
func (p *Pacer) Turn(want int64) int64 {
	n := p.nextTurn(want)
	p.count(n)
	return n
}

func (p *Pacer) nextTurn(want int64) int64 {
	if p.Urgent != nil {
		if n := p.Urgent(); n > 0 {
			if p.Pause(); p.device != nil {
				p.device.NoteUrgent(n)
			}
			return min(n, want)
		}
	}
	if p.stream == nil {
		return want
	}
	n, _ := p.stream.Next(context.Background(), want) // A sync that has begun is always finished.
	return n
}

func (p *Pacer) count(bytes int64) {
	if p.device != nil {
		p.device.Count(p.class, bytes)
	}
}

// Pause ends the current turn. The caller must call it before it waits for anything but these writes.
func (p *Pacer) Pause() {
	if p.left = 0; p.stream != nil {
		p.stream.Pause()
	}
}

// awaitDescriptor is the function of that name, but ends the turn before it sleeps.
func (p *Pacer) awaitDescriptor(do func() error) error {
	return awaitDescriptor(func() error {
		err := do()
		if isOutOfDescriptors(err) {
			p.Pause()
		}
		return err
	})
}

// write passes an announced extent to writeOut, which is [vfs.File.WriteOut], in as many parts as it takes turns.
func (p *Pacer) write(e extent, writeOut func(off, n int64, wait bool) error) error {
	p.count(e.size())
	for padding := max(iosched.Piece-e.size(), 0); e.size() > 0; padding = 0 {
		if p.left == 0 {
			p.left = p.nextTurn(max(p.expected, e.size()+padding))
		}
		n := p.left
		if e.size() < n+iosched.Piece/4 { // A small rest would take a whole turn.
			n = e.size()
		}
		e.position, p.expected = e.position+n, max(p.expected-n-padding, 0)
		if p.left -= n + padding; p.left < iosched.Piece {
			p.left = 0
		}
		if err := writeOut(e.position-n, n, p.left == 0); err != nil {
			return err
		}
	}
	return nil
}

// writeSmallFile hands a whole file to the disk, and charges one piece for it. The turn may go on to cover the next files.
func (p *Pacer) writeSmallFile(f vfs.File) error {
	if p.left == 0 {
		p.left = p.nextTurn(iosched.MaxWindow)
	}
	if p.left -= iosched.Piece; p.left < iosched.Piece {
		p.left = 0
	}
	return f.WriteOut(0, 0, p.left == 0)
}
