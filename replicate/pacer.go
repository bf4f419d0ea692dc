package replicate

import (
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

const (
	// burstMin is the size in bytes from which an epoch is large enough to show the bottleneck, and from which a backlog
	// counts as a burst.
	burstMin = 16 << 20

	// firstRoundBacklog is the least that is assumed to follow an epoch of a machine's first copy.
	firstRoundBacklog = 64 << 20

	// overlapMax is the epoch duration from which the gap between two epochs is negligible, so they are not overlapped.
	overlapMax = 10 * time.Second

	// hurryRate is the link rate, in bytes per second, below which a burst never uses codec.PaceCPUBound. One epoch that was
	// slow to package says little about the next.
	hurryRate = 50e6

	// slowRate is the link rate, in bytes per second, that the strongest compressor fills on two cores. It is measured with epochs
	// that send at least slowSample bytes.
	slowRate   = 3e6
	slowSample = 1 << 20

	// An epoch is scattered if it has at least scatteredWrites writes, of less than scatteredBytes on average. Writes are counted
	// instead of extents, because the appends to a database's journal form one extent.
	scatteredWrites = 128
	scatteredBytes  = 64 << 10

	// catchUpGain is the factor by which codec.PaceCatchUp can be faster than the balanced pace.
	catchUpGain = 10
)

// pacer chooses the packaging effort during a burst, from the bottleneck of the last large epoch, and for scattered epochs that
// fall behind. It is used by Run's goroutine.
type pacer struct {
	sent, waited float64 // decaying sums of pack bytes, and of seconds spent waiting for the link

	least int64 // burstMin
	pace  codec.Pace
	took  time.Duration // duration of the last large epoch; 0: there was none
	burst int64         // bytes of the burst so far; 0: there is none

	slowLink bool      // the link is slower than slowRate
	behind   bool      // packaging at the balanced pace does not keep up with the hosts
	lastBulk time.Time // when the last epoch was sealed, if it could use bulk packs
}

// effort holds the packaging settings of an epoch. They stay fixed for that epoch, so that packs rebuilt after a broken
// session equal those already sent.
type effort struct {
	pace       codec.Pace
	bulk       bool // the epoch may use bulk packs: packaging is the bottleneck, or this is a burst on a fast link
	slowLink   bool
	bytes      int64 // size of the epoch
	burstBytes int64 // bytes of the same burst before and after the epoch
}

// choose returns the effort for the next epoch, which has the given size. slow means that packaging has been the
// bottleneck for a long time, regardless of epoch size.
func (p *pacer) choose(bytes, backlog int64, slow bool) effort {
	e := effort{bytes: bytes, slowLink: p.slowLink}
	switch {
	case bytes >= p.least && (backlog >= p.least || p.burst > 0):
		e = p.inBurst(bytes, p.burst+backlog)
	case slow:
		e.pace, e.bulk = codec.PaceCPUBound, true
	}
	if p.burst += bytes; backlog < p.least {
		p.burst = 0
	}
	return e
}

// inBurst returns the effort for an epoch of a burst that has beside more bytes.
func (p *pacer) inBurst(bytes, beside int64) effort {
	e := effort{pace: p.pace, slowLink: p.slowLink, bytes: bytes, burstBytes: beside}
	e.bulk = p.sent > 0 && p.sent >= hurryRate*p.waited || e.pace == codec.PaceCPUBound
	if e.bulk && e.pace == codec.PaceBalanced {
		e.pace = codec.PaceCPUBound // the link is fast and is not the bottleneck
	}
	return e
}

// chooseFirstRound is choose for a machine's first copy. All of it is one burst, although the gateway sees no more backlog than it lets
// the machine write.
func (p *pacer) chooseFirstRound(bytes, backlog int64) effort {
	return p.inBurst(bytes, max(backlog, firstRoundBacklog))
}

// chooseSealed is choose for an epoch that was sealed at the given time. A burst with bulk packs continues without a backlog while
// hosts write at hurryRate or more. Otherwise it would end whenever replication catches up, and the next epoch would fall behind again.
func (p *pacer) chooseSealed(sealed time.Time, bytes, backlog int64, slow bool) effort {
	if !p.lastBulk.IsZero() && float64(bytes) >= hurryRate*sealed.Sub(p.lastBulk).Seconds() {
		p.burst = max(p.burst, p.least)
	}
	e := p.choose(bytes, backlog, slow)
	if p.lastBulk = (time.Time{}); e.bulk {
		p.lastBulk = sealed
	}
	return e
}

// catchUp raises the pace of a scattered epoch while packaging is behind. Such epochs are slow to package long before they are
// large enough for a burst.
func (p *pacer) catchUp(e effort, writes int64) effort {
	behind := e.pace == codec.PaceCPUBound || e.pace == codec.PaceBalanced && p.behind
	if behind && writes >= scatteredWrites && e.bytes < writes*scatteredBytes {
		e.pace = codec.PaceCatchUp
	}
	return e
}

// noteDelay records the stage times of a committed epoch, and whether the next epoch was already sealed by then. Catching up
// continues until the balanced pace would keep up too. Otherwise every other epoch would fall behind again.
func (p *pacer) noteDelay(e effort, t stages.Times, nextWaits bool) {
	packaging := t[stages.Packaging]
	late := nextWaits && packaging > t.Busy()/3 || e.pace == codec.PaceCatchUp && packaging*catchUpGain > t.Sum()
	p.behind = late && packaging > 2*t[stages.Link]
}

// overlaps reports whether it is worth starting the next epoch before this one is committed.
func (p *pacer) overlaps(e effort) bool {
	return e.bytes >= p.least && p.took > 0 && p.took < overlapMax
}

// committed updates the pace from the stage times of a committed epoch. Hurried takes less than half the time and
// produces a third more bytes, so the thresholds are far apart to avoid oscillation.
func (p *pacer) committed(e effort, packBytes int64, t stages.Times) {
	p.noteLinkRate(packBytes, t)
	if e.bytes < p.least {
		return
	}
	p.took = t.Busy()
	p.sent, p.waited = p.sent/2+float64(packBytes), p.waited/2+t[stages.Link].Seconds()
	switch link, packaging := t[stages.Link], t[stages.Packaging]; {
	case link < packaging/4 && p.sent >= hurryRate*p.waited:
		// Expensive content makes any link look fast, so a link that was the bottleneck first gets bulk packs with zstd.
		if e.bulk || e.pace != codec.PaceLinkBound {
			p.pace = codec.PaceCPUBound
		}
	case link > 2*packaging, link > packaging/2 && e.pace != codec.PaceCPUBound && e.pace != codec.PaceCatchUp:
		p.pace = codec.PaceLinkBound
	}
}

// noteLinkRate decides whether the link is slow. Stronger compression shortens the wait for the link, so the link counts as slow
// until packaging takes most of the time.
func (p *pacer) noteLinkRate(packBytes int64, t stages.Times) {
	if packBytes < slowSample {
		return
	}
	link, packaging := t[stages.Link], t[stages.Packaging]
	slow := float64(packBytes) < slowRate*(link+packaging).Seconds()
	p.slowLink = slow && (link > 2*packaging || p.slowLink && link > packaging/4)
}

// dataBytes returns the number of bytes to package in the volumes of an epoch, excluding zero extents.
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

// backlog estimates the bytes that wait behind the given epochs in flight, in sealed epochs and unfinished first syncs.
func backlog(g *intercept.Group, epochs ...*intercept.Epoch) int64 {
	sealed, left := g.Pending().Bytes, int64(0)
	for _, v := range g.Volumes() {
		f, _ := v.FirstSync()
		left += f.Left
	}
	for _, e := range epochs {
		sealed, left = sealed-hostBytes(e), left-dataBytes(e.Volumes())
	}
	return max(0, sealed) + max(0, left)
}
