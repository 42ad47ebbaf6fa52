package mesh

// Signal wakes the goroutine that receives from it. Pending notifications coalesce into one.
type Bell chan struct{}

// NewSignal returns a Signal.
func NewBell() Bell { return make(Bell, 1) }

// Notify fires the signal without blocking.
func (b Bell) Ring() {
	select {
	case b <- struct{}{}:
	default:
	}
}
