package stages

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// clock is a fake clock that only the test advances.
type clock struct{ at time.Time }

func newClock() *clock { return &clock{time.Unix(1_000_000, 0)} }

func (c *clock) now() time.Time       { return c.at }
func (c *clock) pass(d time.Duration) { c.at = c.at.Add(d) }
func times(of map[Stage]int) (t Times) {
	for s, seconds := range of {
		t[s] = time.Duration(seconds) * time.Second
	}
	return t
}

func TestStagesOfAnEpoch(t *testing.T) {
	c := newClock()
	m := NewMeter(c.now)
	c.pass(time.Second)
	m.Enter(Idle)
	c.pass(2 * time.Second)
	m.Enter(Packaging)
	c.pass(3 * time.Second)

	if before := m.Enter(Sending); before != Packaging {
		t.Errorf("left %v", before)
	}

	c.pass(4 * time.Second)
	m.RecordReply(CallTimes{Wall: 8 * time.Second, Disk: 4 * time.Second, Quorum: 2 * time.Second})
	m.Apportion(Log)
	c.pass(5 * time.Second)
	m.AddCPUTime(time.Second)
	m.Enter(Sending)
	c.pass(6 * time.Second) // no response, so the time counts as the link's
	m.End(1000, 100)

	s := m.Reading()
	want := times(map[Stage]int{Connecting: 1, Idle: 2, Packaging: 3, Log: 5, Link: 1 + 6, ProviderDisk: 2, Quorum: 1})
	if s.Recent.Times != want || s.Totals.Times != want {
		t.Errorf("times %v, totals %v, want %v", s.Recent.Times, s.Totals.Times, want)
	}
	if s.Epochs != 1 || s.Recent.HostBytes != 1000 || s.Recent.PackBytes != 100 || s.Recent.CPU != time.Second || s.Stage != Idle {
		t.Errorf("%+v", s)
	}

	c.pass(Window + time.Second)
	s = m.Reading()
	if s.Epochs != 0 || s.Recent.Times != times(map[Stage]int{Idle: 60}) {
		t.Errorf("an old epoch is counted: %+v", s)
	}
	if s.Totals.HostBytes != 1000 || s.Totals.Times[Idle] != 2*time.Second+Window+time.Second {
		t.Errorf("totals %+v", s.Totals)
	}
}

// For any sequence of calls, the stages' times add up to the elapsed time.
func TestTimesAddUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newClock()
		m := NewMeter(c.now)
		began := c.at

		for range rapid.IntRange(1, 50).Draw(t, "calls") {
			c.pass(time.Duration(rapid.Int64Range(0, int64(time.Second)).Draw(t, "pause")))

			switch rapid.IntRange(0, 3).Draw(t, "call") {
			case 0:
				m.Enter(Stage(rapid.IntRange(0, int(count)-1).Draw(t, "stage")))
			case 1:
				m.Apportion(Stage(rapid.IntRange(0, int(count)-1).Draw(t, "stage")))
			case 2:
				d := func(name string) time.Duration {
					return time.Duration(rapid.Int64Range(0, int64(time.Minute)).Draw(t, name))
				}
				m.RecordReply(CallTimes{d("wall"), d("disk"), d("quorum")})
			case 3:
				m.End(1, 1)
			}
		}

		totals := m.Reading().Totals
		if got, want := totals.Times.Sum(), c.at.Sub(began); got != want {
			t.Fatalf("stages took %v, %v passed", got, want)
		}
	})
}

func TestNames(t *testing.T) {
	seen := map[string]bool{}
	for s := range count {
		if seen[s.String()] {
			t.Errorf("%v is there twice", s)
		}
		seen[s.String()] = true
	}
	if count.String() != "unknown" {
		t.Error(count.String())
	}
}

func BenchmarkEpoch(b *testing.B) {
	m := NewMeter(time.Now)
	b.ReportAllocs()
	for b.Loop() {
		m.Enter(Packaging)
		m.Enter(Sending)
		m.RecordReply(CallTimes{Wall: time.Millisecond})
		m.Apportion(Log)
		m.End(1, 1)
	}
}
