package intercept

import (
	"sync/atomic"
	"time"
)

const (
	burstBytesMin  = 16 << 20       // log space from which a layer counts as part of a burst
	burstLayersMax = 2 * bulkLayers // most layers that may wait, because every read searches all of them

	burstPauseRatio = 12 // length of a pause relative to the work before it
	burstPauseMax   = 400 * time.Millisecond

	burstDrainRatio = 2       // destaging stays this many times as fast as the hosts write
	burstLeadMax    = 8 << 20 // most bytes of a lead that carry over to later steps
	burstDeficitMax = 2 << 20 // the same for a deficit, such as the burst itself
)

// burstPacer decides when destaging of a large layer pauses for the flushes of the group's own
// hosts. A flush waits for the destager's writes, so the backlog of a burst would otherwise delay
// every flush until it is gone. Package fair does the same between groups. Only the destager uses
// it, except for the atomic fields.
type burstPacer struct {
	flushed atomic.Bool  // a host has flushed since the last pause began
	waiters atomic.Int32 // callers that wait for a layer to reach the base

	layerBytes int64         // log space of the current layer
	destaged   int64         // the part of layerBytes that lead includes
	logged     int64         // the logged bytes that lead includes
	lead       int64         // bytes by which destaging is ahead of burstDrainRatio
	resumed    time.Time     // when the current step began
	pause      time.Duration // accrued, and not taken yet
}

// begin records that destaging starts for a layer that takes n bytes of the log.
func (p *burstPacer) begin(n int64, now time.Time) { p.layerBytes, p.destaged, p.resumed = n, 0, now }

// advance records the end of a step, and the fraction of the layer that is done.
func (p *burstPacer) advance(share float64, now time.Time) {
	destaged := int64(share * float64(p.layerBytes))
	p.lead, p.destaged = min(p.lead+destaged-p.destaged, burstLeadMax), destaged
	p.pause = min(p.pause+burstPauseRatio*now.Sub(p.resumed), burstPauseMax)
}

// resume records the start of the next step.
func (p *burstPacer) resume(now time.Time) { p.resumed = now }

// takePause reports whether to pause for one paceTick, given the number of bytes logged so far.
func (p *burstPacer) takePause(logged int64) bool {
	p.lead, p.logged = max(p.lead-burstDrainRatio*(logged-p.logged), -burstDeficitMax), logged
	if p.layerBytes < burstBytesMin || p.pause < paceTick || p.lead <= 0 || p.waiters.Load() > 0 || !p.flushed.Swap(false) {
		return false
	}
	p.pause -= paceTick
	return true
}

// shouldYieldToFlushes reports whether the burstPacer asks for a pause, and the log has the space
// for it.
func (d *destager) shouldYieldToFlushes() bool {
	if d.foreground || !d.burst.takePause(d.log.Logged()) {
		return false
	}
	used, budget := d.log.Used()
	full, _ := d.log.Full()
	return used < budget/2 && full.IsZero() && len(d.stacks.current.Load().layers) <= burstLayersMax
}

// noteFlush records that a host waits for its writes to reach stable storage.
func (g *Group) noteFlush() {
	g.disk.Flushes()
	g.burstPacer.flushed.Store(true)
}
