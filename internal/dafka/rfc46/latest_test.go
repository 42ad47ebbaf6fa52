package rfc46

import (
	"testing"
	"time"
)

func aged(m *Message, age time.Duration) *Message {
	m.Age = ageFrom(age)
	return m
}

func subscribedToLatest(t *testing.T) consumerTest {
	c := newConsumerTest(t, ConsumerOptions{})
	c.Subscribe(startTime, "t")
	c.Drain()
	return c
}

// A response that was computed for a later moment, because the request was delayed, does not move the start.
func TestDelayedSeekIsRepeatedWithMargin(t *testing.T) {
	c := subscribedToLatest(t)
	c.receive(time.Second, aged(record(Record, "t", "P", "t", 900), 0))
	c.expectEffects(`S P from C t 0`)
	c.receive(2*time.Second, aged(record(Position, "C", "P", "t", 850), 1500*time.Millisecond))
	c.expectEffects(`S P from C t 1001000000`)
	c.receive(3*time.Second, aged(record(Position, "C", "P", "t", 799), 4*time.Second))
	c.expectEffects(`F P from C t 799 +99201`)
	c.receive(3*time.Second, aged(record(DirectRecord, "C", "P", "t", 799), 3001*time.Millisecond))
	c.receive(3*time.Second, aged(record(DirectRecord, "C", "P", "t", 800), 3*time.Second))
	c.expectEffects(`deliver t/P 800 "800"`)
}

// A C producer's messages have no age. A store decides then, and C's rule if no store responds.
func TestStoreDecidesStartOfCProducer(t *testing.T) {
	c := subscribedToLatest(t)
	c.Subscribed(Seek.Prefix(""))
	c.receive(0, record(Head, "t", "P", "t", 9))
	c.receive(0, aged(record(Position, "C", "P", "t", 0), 0))
	c.expectEffects(`S P from C t 0`, `F P from C t 0 +100000`)

	c = subscribedToLatest(t)
	c.Subscribed(Seek.Prefix(""))
	c.receive(0, record(Head, "t", "P", "t", 9))
	for range maxSeeks {
		c.expectEffects(`S P from C t 0`)
		c.Tick(c.Deadline())
	}
	c.expectEffects(`F P from C t 9 +99991`)
}

// A position goes only after the stores have long stopped naming its partition, not while they are unreachable.
func TestPositionOfExpiredPartitionIsForgotten(t *testing.T) {
	c := subscribedToLatest(t)
	c.receive(0, record(Record, "t", "P", "t", 0))
	c.receive(0, record(Record, "t", "Q", "t", 0))
	for forgotten, storeResponds := range []bool{false, true} {
		for range positionRounds + 1 {
			if storeResponds {
				c.receive(0, record(DirectHead, "C", "Q", "t", 0))
			}
			c.Tick(c.Deadline())
		}
		if got := c.Drain().Forgotten; len(got) != forgotten || c.Positions()[Partition{"t", "Q"}] != 1 {
			t.Errorf("forgot %v, has %v", got, c.Positions())
		}
	}
}

func TestTimelineNeverDatesRecordTooEarly(t *testing.T) {
	var line Timeline
	at := func(i uint64) time.Time { return after(time.Duration(i) * 700 * time.Microsecond) }
	const n = 10 * maxMarks
	for i := range uint64(n) {
		line.Add(i+1, at(i))
	}
	for i := range uint64(n) {
		late := line.TimeOf(i).Sub(at(i))
		if late < 0 || i > n-maxMarks/2 && late > time.Millisecond || line.Before(at(i)).Sequence > i || len(line.marks) > maxMarks {
			t.Fatalf("record %d is dated %v late, with %d marks", i, late, len(line.marks))
		}
	}
}

func TestNewConsumerGivesStoresTimeToConnect(t *testing.T) {
	for subscription, want := range map[string]string{"F": `F P from C t 9 +99991`, "S": `S P from C t 0`} {
		c := newConsumerTest(t, ConsumerOptions{DiscoveryTime: time.Second})
		c.Subscribe(startTime, "t")
		c.receive(0, record(Head, "t", "P", "t", 9))
		c.Subscribed([]byte(subscription))
		c.Tick(after(time.Second - 1))
		c.expectEffects(`G t from C`, `S P from C t 0`)
		c.Tick(after(time.Second))
		c.expectEffects(want)
	}
}
