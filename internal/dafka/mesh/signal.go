package mesh

// Signal wakes the goroutine that receives from it. Pending notifications coalesce into one.
type Signal chan struct{}

// NewSignal returns a Signal.
func NewSignal() Signal { return make(Signal, 1) }

// Notify fires the signal without blocking.
func (b Signal) Notify() {
	select {
	case b <- struct{}{}:
	default:
	}
}
