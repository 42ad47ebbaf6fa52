package iosched

import (
	"testing"
	"time"
)

// canaryScript feeds a policy with live writes that usually take a millisecond.
type canaryScript struct {
	Queue
}

func (c *canaryScript) write(times int, bytes int64, took time.Duration) {
	for range times {
		c.now = c.now.Add(took)
		c.ObserveLive(bytes, took)
	}
}

func (c *canaryScript) burst() { c.write(burstWrites, 8<<10, 10*time.Millisecond) }

func (c *canaryScript) quietFor(d time.Duration) {
	c.now = c.now.Add(d)
	c.write(1, 8<<10, time.Millisecond)
}

func (c *canaryScript) request(class Class, bytes int64) {
	r := &Request{Class: class, Want: bytes}
	c.Submit(r)
	c.Finish(c.Admit())
}

func TestCanaryIsWantedAroundBursts(t *testing.T) {
	for name, test := range map[string]struct {
		script func(*canaryScript)
		want   bool
	}{
		"quiet disk":           {func(*canaryScript) {}, false},
		"burst":                {(*canaryScript).burst, true},
		"many dirty files":     {func(c *canaryScript) { c.ObserveGrownLogs(fewLogs + 1) }, true},
		"no throttling":        {func(c *canaryScript) { c.WritebackTarget = -1; c.burst() }, false},
		"below a high target":  {func(c *canaryScript) { c.WritebackTarget = 75 * time.Millisecond; c.burst() }, false},
		"above a high target":  {func(c *canaryScript) { c.WritebackTarget = 75 * time.Millisecond; c.write(2, 8<<10, time.Second/10) }, true},
		"one stall":            {func(c *canaryScript) { c.write(1, 8<<10, time.Second) }, false},
		"large live writes":    {func(c *canaryScript) { c.write(10, 1<<20, 10*time.Millisecond) }, false},
		"until the next burst": {func(c *canaryScript) { c.burst(); c.quietFor(time.Minute) }, true},
		"no more bursts":       {func(c *canaryScript) { c.burst(); c.quietFor(burstMemory) }, false},
		"no more live writes":  {func(c *canaryScript) { c.burst(); c.now = c.now.Add(memory) }, false},
		"bulk during a burst":  {func(c *canaryScript) { c.burst(); c.request(Bulk, MaxWindow) }, true},
		"bulk between bursts":  {func(c *canaryScript) { c.burst(); c.quietFor(burstLength); c.request(Bulk, MaxWindow) }, false},
		"one large append":     {func(c *canaryScript) { c.burst(); c.quietFor(burstLength); c.request(Bulk, 2*Piece) }, true},
		"backfill":             {func(c *canaryScript) { c.burst(); c.quietFor(burstLength); c.request(Cold, MaxWindow) }, true},
		"journal half full":    {func(c *canaryScript) { c.burst(); c.TakeUrgentTurn(Journal{Used: 6, Limit: 10}) }, true},
		"journal nearly full":  {func(c *canaryScript) { c.burst(); c.TakeUrgentTurn(Journal{Used: 9, Limit: 10}) }, false},
		"burst of our own":     {func(c *canaryScript) { c.TakeUrgentTurn(Journal{Used: 9, Limit: 10}); c.burst(); c.quietFor(memory) }, false},
	} {
		c := &canaryScript{}
		c.now = start
		c.write(20, 8<<10, time.Millisecond)
		if test.script(c); c.WantsCanary() != test.want {
			t.Errorf("%s: want %v", name, test.want)
		}
	}
}
