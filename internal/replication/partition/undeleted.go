package partition

import (
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// AbortTransactionsUpTo aborts the open transactions that began in leader epochs up to last, and returns their number. It is
// for the leader of an undeleted topic: coordinators drop the markers for a topic that does not exist.
func (p *Partition) AbortTransactionsUpTo(last, current model.Epoch, now time.Time) (n int, _ error) {
	end := p.End()
	epochs, err := p.Log().Epochs()
	if err != nil {
		return 0, err
	}
	for _, e := range epochs {
		if e.Epoch > last {
			end = min(end, e.Start)
		}
	}
	for ; ; n++ {
		open := p.OpenTransactions()
		if len(open) == 0 || open[0].TxnFirst >= end {
			return n, nil
		}
		if _, err := p.append(open[0].AbortMarker(p.clock.Or(now).Now.UnixMilli()), appendConditions{epoch: current, check: new(Marker).check()}, now); err != nil {
			return n, err
		}
	}
}
