package replicate

import (
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

// stoppedPacer returns a pacer whose clock does not advance.
func stoppedPacer() *pacer {
	return newPacer(func() time.Time { return time.Unix(1e9, 0) }, 2, new(loadAverage))
}

// A backlog on a fast link makes a burst of large writes only.
func TestSteadyWritesAreNoBurst(t *testing.T) {
	const large = 4 * burstMin
	for name, c := range map[string]struct {
		demand
		steady bool
	}{
		"a copy in short writes": {demand{
			writes:       large / (24 << 10),
			bulk:         large * 3 / 4,
			bulkExpected: large / 8,
		}, false},
		"a copy of known files": {demand{
			writes:       large / (200 << 10),
			bulk:         large,
			bulkExpected: large / 100,
		}, false},
		"a first sync beside a database": {demand{writes: large / (8 << 10), firstSync: true}, false},
		"pages":                          {demand{writes: large / (8 << 10)}, true},
		"a journal with whole pages": {demand{
			writes:       large / (80 << 10),
			bulk:         large,
			bulkExpected: large / 30,
		}, true},
		"a slow writer after a delay": {demand{writes: large / (1 << 20), accumulated: true}, true},
	} {
		p := stoppedPacer()
		p.committed(effort{bytes: large}, stages.Epoch{PackBytes: large, Times: stages.Times{stages.Packaging: time.Second}})
		c.bytes, c.backlog = large, large
		if e := p.choose(c.demand); e.Steady != c.steady || e.Bulk == c.steady {
			t.Errorf("%s has the effort %+v", name, e)
		}
	}
}

func TestPacerNoticesASlowLink(t *testing.T) {
	p := stoppedPacer()
	for i, c := range []struct {
		sent            int64
		link, packaging time.Duration
		slow            bool
	}{
		{10e6, time.Second, time.Second / 10, false},
		{10e3, 4 * time.Second, 0, false}, // only latency
		{10e6, 2 * time.Second, 3 * time.Second, false},
		{10e6, 4 * time.Second, time.Second, true},
		{10e6, 2 * time.Second, 3 * time.Second, true},
		{10e3, 0, time.Second, true},
		{10e6, time.Second, 5 * time.Second, false},
	} {
		p.committed(effort{bytes: c.sent}, stages.Epoch{PackBytes: c.sent, Times: stages.Times{stages.Link: c.link, stages.Packaging: c.packaging}})
		if got := p.choose(demand{bytes: 1 << 20, backlog: 0}).Pressure == codec.SlowLink; got != c.slow {
			t.Errorf("epoch %d: slow link %v, want %v", i, got, c.slow)
		}
	}
}

// If the packaging of a burst falls behind a link that was the bottleneck, the searches are given
// up before the compression is.
func TestPacerLowersTheEffortInSteps(t *testing.T) {
	p := stoppedPacer()
	p.link.burstPressure = codec.BusyLink
	for i, want := range []codec.Effort{{Pressure: codec.BusyLink}, {Pressure: codec.BusyLink, Bulk: true}, {Pressure: codec.MaxPressure, Bulk: true}} {
		e := p.choose(demand{bytes: burstMin, firstRound: true})
		if e.Pressure != want.Pressure || e.Bulk != want.Bulk {
			t.Errorf("epoch %d has the effort %+v, want %+v", i, e, want)
		}
		p.committed(e, stages.Epoch{PackBytes: burstMin, Times: stages.Times{stages.Packaging: time.Second}})
	}
}

func TestPacer(t *testing.T) {
	const large = 4 * burstMin
	p := stoppedPacer()
	for i, step := range []struct {
		bytes, backlog int64
		want           codec.Pressure
		link           time.Duration // the epoch's wait for the link, against 100 for packaging
	}{
		{large, large, 0, 10},
		{large, large, codec.MaxPressure, 100},
		{large, large, codec.MaxPressure, 300},
		{large, large, codec.BusyLink, 40},
		{large, 0, codec.BusyLink, 0}, // the last of the burst
		{large, 0, 0, 0},
		{4096, large, 0, 1000},
		{large, large, codec.MaxPressure, 0},
	} {
		e := p.choose(demand{bytes: step.bytes, backlog: step.backlog})
		if e.Pressure != step.want {
			t.Errorf("epoch %d has pressure %v, want %v", i, e.Pressure, step.want)
		}
		p.committed(e, stages.Epoch{PackBytes: step.bytes, Times: stages.Times{stages.Packaging: 100, stages.Link: step.link}})
	}

	p = stoppedPacer()
	if p.committed(effort{bytes: large}, stages.Epoch{PackBytes: 10e6, Times: stages.Times{stages.Packaging: time.Minute, stages.Link: time.Second}}); p.link.burstPressure != 0 {
		t.Errorf("a dear epoch on a link of 10 MB/s leads to pressure %v", p.link.burstPressure)
	}
}

// Only a burst on a link that has proved to be fast uses bulk packs.
func TestPacerChoosesBulk(t *testing.T) {
	const large = 4 * burstMin
	for _, c := range []struct {
		name    string
		link    time.Duration // that the previous epoch took; 0: there was none
		backlog int64
		want    bool
	}{
		{"unknown link", 0, large, false},
		{"100 Mbit/s", 5 * time.Second, large, false},
		{"1 Gbit/s", 500 * time.Millisecond, large, true},
		{"faster than packaging", time.Millisecond, large, true},
		{"no burst", time.Millisecond, 0, false},
	} {
		p := stoppedPacer()
		if c.link > 0 {
			p.committed(effort{bytes: large}, stages.Epoch{PackBytes: large, Times: stages.Times{stages.Packaging: 200 * time.Millisecond, stages.Link: c.link}})
		}
		if got := p.choose(demand{bytes: large, backlog: c.backlog}).Bulk; got != c.want {
			t.Errorf("%s: bulk is %v", c.name, got)
		}
	}
}

// The round trips at the end of an epoch do not make a long link look slow.
func TestPacerDiscountsRoundTrips(t *testing.T) {
	const large, roundTrip = 4 * burstMin, 150 * time.Millisecond
	for sending, fast := range map[time.Duration]bool{100 * time.Millisecond: true, time.Second: false} {
		p := stoppedPacer()
		for _, link := range []time.Duration{roundTrip, time.Minute} { // the second has waited behind other data
			p.committed(effort{bytes: 4096}, stages.Epoch{PackBytes: 100, Times: stages.Times{stages.Link: link}})
		}

		times := stages.Times{stages.Packaging: 500 * time.Millisecond, stages.Link: sending + 2*roundTrip}
		p.committed(effort{bytes: large}, stages.Epoch{PackBytes: large / 4, Times: times})
		if e := p.choose(demand{bytes: large, backlog: large}); e.Bulk != fast {
			t.Errorf("after %v of sending, the effort is %+v", sending, e)
		}
	}
}

// Replication that catches up with a fast writer keeps using bulk packs, until the writer slows
// down.
func TestBurstContinuesWithFastWriter(t *testing.T) {
	const large = 4 * burstMin
	p, sealed := stoppedPacer(), time.Now()
	p.committed(effort{bytes: large}, stages.Epoch{PackBytes: large, Times: stages.Times{stages.Packaging: time.Second}})

	for i, step := range []struct {
		after   time.Duration
		backlog int64
		want    bool
	}{{0, large, true}, {time.Second, 0, true}, {time.Second, 0, true}, {time.Minute, 0, false}, {time.Second, 0, false}} {
		sealed = sealed.Add(step.after)
		if got := p.choose(demand{sealed: sealed, bytes: large, backlog: step.backlog}).Bulk; got != step.want {
			t.Errorf("epoch %d: bulk is %v", i, got)
		}
	}
}

// On a fast link, a copy is hurried from its first epoch to its last, although neither has a backlog.
// Every other epoch keeps its searches.
func TestCopyIsHurriedFromStartToEnd(t *testing.T) {
	const large, small = 4 * burstMin, burstMin / 2
	type epoch struct {
		bytes, writes int64
		writing       time.Duration // from its first write to its seal
		followed      bool
		hurried       bool
	}
	start := epoch{large, 64, time.Second, true, true}

	for name, c := range map[string]struct {
		link   time.Duration // that an earlier large epoch took
		epochs []epoch
	}{
		"small end":           {0, []epoch{start, {small, 8, time.Second, false, true}, {small, 8, time.Second, false, false}}},
		"large end":           {0, []epoch{start, {burstMin, 16, time.Second, false, true}}},
		"writer slows down":   {0, []epoch{start, {small, 8, time.Second, true, true}, {small, 8, time.Second, true, false}}},
		"database after copy": {0, []epoch{start, {small, 1024, time.Second, true, false}}},
		"single epoch":        {0, []epoch{{large, 64, time.Second, false, false}}},
		"slow writer":         {0, []epoch{{large, 64, time.Minute, true, false}}},
		"fast database":       {0, []epoch{{large, 8192, time.Second, true, false}}},
		"100 Mbit/s":          {5 * time.Second, []epoch{{large, 64, time.Second, true, false}, {small, 8, time.Second, false, false}}},
	} {
		p, sealed := stoppedPacer(), time.Unix(1e9, 0)
		p.committed(effort{bytes: large}, stages.Epoch{PackBytes: large, Times: stages.Times{stages.Packaging: time.Second, stages.Link: c.link}})

		for i, e := range c.epochs {
			began := sealed
			sealed = began.Add(e.writing)
			got := p.choose(demand{bytes: e.bytes, bulk: e.bytes, writes: e.writes, began: began, sealed: sealed, followed: e.followed})
			if got.Bulk != e.hurried || (got.Pressure == codec.MaxPressure) != e.hurried || (got.BurstBytes > 0) != e.hurried {
				t.Errorf("%s: epoch %d has the effort %+v", name, i, got)
			}
		}
	}
}

// The first epoch of a fast copy gets the work of a full epoch, however early the timer has cut it.
func TestStartOfACopyCountsAsAFullEpoch(t *testing.T) {
	const size = 12 << 20
	for name, c := range map[string]struct {
		change func(*pacer, *demand)
		want   int64
	}{
		"start of a copy": {func(*pacer, *demand) {}, copyEpochBytes},
		"single epoch":    {func(_ *pacer, d *demand) { d.followed = false }, size},
		"slow writer":     {func(_ *pacer, d *demand) { d.sealed = d.began.Add(time.Second) }, size},
		"database":        {func(_ *pacer, d *demand) { d.writes = size >> 13 }, size},
		"slow link":       {func(p *pacer, _ *demand) { p.link.slow = true }, size},
	} {
		p, began := stoppedPacer(), time.Unix(1e9, 0)
		d := demand{bytes: size, bulk: size, writes: 12, began: began, sealed: began.Add(time.Second / 10), followed: true}
		c.change(p, &d)
		if got := size + p.choose(d).BurstBytes; got != c.want {
			t.Errorf("%s: it gets the work of %d bytes, want %d", name, got, c.want)
		}
	}
}

// An epoch gets a weaker compressor than zstd only after the link has proved to be fast. The first
// large epoch may be the only one, and may take minutes on a slow link.
func TestPacerCompressesUntilTheLinkIsFast(t *testing.T) {
	const large = 4 * burstMin
	for _, c := range []struct {
		name string
		link time.Duration // that the previous epoch took; 0: there was none
		want bool
	}{
		{"unknown link", 0, true},
		{"100 Mbit/s", 5 * time.Second, true},
		{"1 Gbit/s", 500 * time.Millisecond, false},
	} {
		for _, next := range []demand{{bytes: large}, {bytes: large, backlog: large}, {bytes: large, firstRound: true}} {
			p := stoppedPacer()
			if c.link > 0 {
				p.committed(effort{bytes: large}, stages.Epoch{PackBytes: large, Times: stages.Times{stages.Link: c.link}})
			}
			if got := p.choose(next).AtLeastZstd; got != c.want {
				t.Errorf("%s: AtLeastZstd is %v for %+v", c.name, got, next)
			}
		}
	}
}

// Long epochs are overlapped only in a burst on a slow link, which would otherwise be idle while the
// first pack of each epoch is compressed.
func TestPacerOverlapsLongEpochsOfASlowBurst(t *testing.T) {
	const large = 4 * burstMin
	for _, c := range []struct {
		name string
		sent int64 // by the previous epoch, in a minute; 0: there was none
		next demand
		want bool
	}{
		{"burst on an unknown link", 0, demand{bytes: large, backlog: large}, false},
		{"burst on a slow link", 60e6, demand{bytes: large, backlog: large}, true},
		{"burst on a faster link", 600e6, demand{bytes: large, backlog: large}, false},
		{"database on a slow link", 60e6, demand{bytes: large, writes: large >> 13, backlog: large}, false},
	} {
		p := stoppedPacer()
		if c.sent > 0 {
			p.committed(effort{bytes: large}, stages.Epoch{PackBytes: c.sent, Times: stages.Times{stages.Link: time.Minute}})
		}
		if got := p.overlaps(p.choose(c.next)); got != c.want {
			t.Errorf("%s: overlaps returns %v", c.name, got)
		}
	}
}
