package replicate

import (
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

const (
	// burstMin is the size in bytes from which an epoch is large enough to show the bottleneck, and
	// from which a backlog counts as a burst.
	burstMin = 16 << 20

	// An epoch of large writes continues a steady stream if it is below steadyMax bytes, and those
	// before it have caused steadyPressure.
	steadyPressure = 0.1
	steadyMax      = 48 << 20

	// firstRoundBacklog is the least that is assumed to follow an epoch of a machine's first copy.
	firstRoundBacklog = 64 << 20

	// An epoch of at least copyStartMin bytes that is cut from the start of a fast copy gets the work
	// of one with copyEpochBytes, like the epochs that follow it.
	copyStartMin   = 4 << 20
	copyEpochBytes = 64 << 20

	// overlapMax is the epoch duration from which the gap between two epochs is negligible, so they
	// are not overlapped; see overlaps.
	overlapMax = 10 * time.Second

	// An epoch of a database has at least scatteredWrites writes, of less than scatteredBytes on
	// average. Writes are counted instead of extents, because the appends to a journal form one
	// extent.
	scatteredWrites = 128
	scatteredBytes  = 128 << 10

	// Commits that copy whole pages to a journal are long enough to be bulk data, but their tags
	// predict that they shrink by this factor.
	journalGain = 10
)

// pacer chooses the effort for each epoch. A steady stream of writes is held to the processor
// budget, and a burst adapts to the link. It is used by Run's goroutine.
type pacer struct {
	budget processorBudget
	link   linkMeter

	least    int64         // burstMin
	took     time.Duration // duration of the last large epoch; 0: there was none
	burst    int64         // bytes of the burst so far; 0: there is none
	lastBulk time.Time     // when the last epoch was sealed, if it could use bulk packs
	midCopy  bool          // the last epoch was in a burst with bulk packs, and writes followed it
}

// newPacer returns a pacer for a group that shares the given cores with others. all is the load of
// all of them.
func newPacer(now func() time.Time, cores int, all *loadAverage) *pacer {
	return &pacer{least: burstMin, budget: processorBudget{now: now, cores: float64(cores), all: all}}
}

// demand describes an epoch that is about to be packaged.
type demand struct {
	bytes, writes int64
	bulk          int64     // the part of bytes that is tagged as bulk data
	bulkExpected  int64     // its size on the link, as the tags predict it
	backlog       int64     // bytes that wait behind it
	began, sealed time.Time // began is the arrival of its first write; zero: unknown
	followed      bool      // hosts have written more since it was sealed
	firstRound    bool      // it is part of a machine's first copy
	firstSync     bool      // a volume of the group is in its first sync
	accumulated   bool      // it is large only because many small epochs had to wait
}

// scattered reports whether the writes resemble those of a busy database.
func (d demand) scattered() bool { return d.writes >= scatteredWrites && d.shortWrites() }

// shortWrites reports whether the writes are short on average, and do not mostly copy new content.
func (d demand) shortWrites() bool {
	newContent := d.bulk > d.bytes/2 && d.bulkExpected*journalGain > d.bulk
	return d.bytes < d.writes*scatteredBytes && !newContent && !d.firstSync
}

// fastSince reports whether the hosts wrote the epoch at fastRate or more, counted from start. It is
// false if start is zero.
func (d demand) fastSince(start time.Time) bool {
	return !start.IsZero() && float64(d.bytes) >= fastRate*d.sealed.Sub(start).Seconds()
}

// inFastCopy reports whether hosts wrote the epoch in large writes at fastRate or more, and continue.
func (d demand) inFastCopy() bool {
	return d.bytes >= copyStartMin && d.bulk > d.bytes/2 && !d.scattered() && d.followed && d.fastSince(d.began)
}

// effort holds the packaging settings of an epoch. They stay fixed for that epoch, so that packs
// rebuilt after a broken session equal those already sent.
type effort struct {
	codec.Effort
	bytes int64 // size of the epoch
}

// choose returns the effort for the next epoch.
func (p *pacer) choose(next demand) effort {
	// A machine's first copy is one burst, although the gateway sees no more backlog than it lets
	// the machine write.
	if next.firstRound {
		return effort{p.burstEffort(max(next.backlog, firstRoundBacklog)), next.bytes}
	}

	// An epoch is held to the processor budget unless it is large and begins or continues a burst.
	large := next.bytes >= p.least && !next.scattered() && !next.accumulated
	chosen := codec.Effort{Pressure: p.budget.pressure(), AtLeastZstd: !p.link.fast()}
	continues := chosen.Pressure > steadyPressure && next.bytes < steadyMax
	chosen.Steady = !large || continues
	burst := large && (p.inBurst(next) || chosen.Pressure >= codec.MaxPressure)

	// The rest of a copy has no backlog and may be small. With every search, it would take longer
	// than the much larger epochs before it.
	endsCopy := p.midCopy && next.bulk > next.bytes/2 && !next.scattered()

	// A slow link justifies more effort, except for a database that already strains the budget.
	mayWorkHarder := chosen.Pressure == 0 || !next.scattered()
	switch {
	case burst || endsCopy:
		chosen = p.burstEffort(max(p.burst+next.backlog, p.least))
	case p.link.slow && mayWorkHarder:
		chosen.Pressure = codec.SlowLink
	}

	// The timer cuts the first epoch of a copy at any size. With the searches of a small epoch, it
	// would take several times as long as a full one, and the whole copy would wait for it.
	if next.inFastCopy() && !p.link.slow {
		chosen.BurstBytes = max(chosen.BurstBytes, copyEpochBytes-next.bytes)
	}

	// The next epoch belongs to the same burst if a backlog remains, or if it follows bulk packs
	// quickly; see inBurst.
	p.burst += next.bytes
	if next.backlog < p.least {
		p.burst = 0
	}

	p.midCopy = burst && chosen.Bulk && next.followed
	p.lastBulk = time.Time{}
	if chosen.Bulk {
		p.lastBulk = next.sealed
	}
	return effort{chosen, next.bytes}
}

// inBurst reports whether a large epoch is one of several. On a fast link, hosts that write at
// fastRate or more begin and continue a burst without a backlog. Otherwise, an epoch would get every
// search whenever replication has caught up, and the link would be idle for seconds.
func (p *pacer) inBurst(d demand) bool {
	begins := p.link.fast() && d.followed && d.fastSince(d.began)
	return d.backlog >= p.least || p.burst > 0 || begins || d.fastSince(p.lastBulk)
}

// burstEffort returns the effort for an epoch of a burst that has beside more bytes.
func (p *pacer) burstEffort(beside int64) codec.Effort {
	e := codec.Effort{Pressure: p.link.burstPressure, BurstBytes: beside, AtLeastZstd: !p.link.fast()}
	e.Bulk = p.link.fast() || e.Pressure == codec.MaxPressure
	switch {
	case e.Bulk && e.Pressure == 0: // the link is fast and is not the bottleneck
		e.Pressure = codec.MaxPressure
	case p.link.slow && e.Pressure <= 0:
		e.Pressure = codec.SlowLink
	}
	return e
}

// overlaps reports whether it is worth starting the next epoch before this one is committed.
func (p *pacer) overlaps(e effort) bool {
	if e.bytes < p.least || p.took == 0 {
		return false
	}

	// The strongest compressor needs seconds for the first pack of an epoch, and the link is idle
	// meanwhile. Outside a burst, it is more important that the next epoch has the newest writes.
	slowStart := e.Pressure <= codec.SlowLink && e.BurstBytes > 0
	return slowStart || p.took < overlapMax
}

// committed records the measurements of an epoch that was packaged with the effort e.
func (p *pacer) committed(e effort, measured stages.Epoch) {
	p.budget.charge(&measured)
	p.link.noteRate(&measured)
	if e.bytes >= p.least {
		p.took = measured.Times.Busy()
		p.link.noteBottleneck(e.Effort, &measured)
	} else {
		p.link.noteRoundTrip(&measured)
	}
}

// demandOf describes the last of epochs, which must list all epochs of group that are in flight.
func (p *pacer) demandOf(group *intercept.Group, epochs ...*intercept.Epoch) demand {
	last := epochs[len(epochs)-1]
	pending := group.Pending()
	next := demand{
		bytes:      dataBytes(last.Volumes()),
		writes:     int64(last.End() - last.First()),
		backlog:    backlog(group, epochs...),
		began:      last.FirstWrite(),
		sealed:     last.SealedAt(),
		firstRound: last.InFirstRound(),
		firstSync:  firstSyncLeft(group) > 0,
	}

	next.followed = next.backlog > 0 || pending.ActiveBytes > 0

	for _, v := range last.Volumes() {
		for _, x := range v.Extents {
			switch {
			case x.Zero: // a sparse copy alternates between data and zeroes
				next.writes--
			case x.Tag.Bulk():
				next.bulk += x.Len
				next.bulkExpected += x.Tag.Estimate(x.Len)
			}
		}
	}

	// Many small epochs that were merged during a delay are not a burst.
	fromLog := !pending.Overflow && !next.firstSync && next.bytes <= pending.Bytes
	next.accumulated = fromLog && pending.Bytes < int64(pending.Epochs)*p.least/4
	return next
}

// dataBytes returns the number of bytes to package in the volumes of an epoch, excluding zero
// extents.
func dataBytes(volumes []intercept.EpochVolume) (n int64) {
	for i := range volumes {
		for _, x := range volumes[i].Extents {
			if !x.Zero {
				n += x.Len
			}
		}
	}
	return n
}

// firstSyncLeft returns the bytes that the first syncs of g's volumes have not committed yet.
func firstSyncLeft(g *intercept.Group) (left int64) {
	for _, v := range g.Volumes() {
		f, _ := v.FirstSync()
		left += f.Left
	}
	return left
}

// backlog estimates the bytes that wait behind the given epochs in flight, in sealed epochs and
// unfinished first syncs.
func backlog(g *intercept.Group, epochs ...*intercept.Epoch) int64 {
	sealed := g.Pending().Bytes
	left := firstSyncLeft(g)
	for _, e := range epochs {
		sealed -= hostBytes(e)
		left -= dataBytes(e.Volumes())
	}
	return max(0, sealed) + max(0, left)
}
