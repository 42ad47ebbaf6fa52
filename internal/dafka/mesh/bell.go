package mesh

// Bell wakes the goroutine that receives from it. Pending rings coalesce into one.
type Bell chan struct{}

// NewBell returns a bell.
func NewBell() Bell { return make(Bell, 1) }

// Ring signals the bell without blocking.
func (b Bell) Ring() {
	select {
	case b <- struct{}{}:
	default:
	}
}
