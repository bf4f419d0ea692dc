package intercept

import (
	"time"
)

// When destaging yields to the frontends. Content that waits in the log is as safe as in the base, while moving it costs the
// frontends memory bandwidth, page cache and the disk: so it waits for a pause, as long as the log has room.
const (
	paceTick   = 20 * time.Millisecond
	paceBusy   = 40 << 20 // bytes a second from which on the frontends are busy
	paceLayers = 8        // layers that wait at most: every read looks through all of them

	slackTimeMax = 2 * time.Second // for one layer: whoever waits for an image or a move waits for that
)

// hostLoad knows how busy the frontends are. It is used by the destager alone.
type hostLoad struct {
	at   time.Time // of the last look
	tail int64     // bytes that were logged by then
	busy bool
}

// sample takes note of how far the log has grown by now, and reports whether the frontends are busy.
func (p *hostLoad) sample(tail int64, now time.Time) bool {
	passed := now.Sub(p.at)
	if passed < paceTick {
		return p.busy
	}
	grown := float64(tail - p.tail)
	p.busy = !p.at.IsZero() && grown > paceBusy*passed.Seconds()
	p.at, p.tail = now, tail
	return p.busy
}

// shouldYield reports whether destaging shall leave the frontends alone at present. It ends by itself: either they become quiet, or
// what they write fills half of the log.
func (d *destager) shouldYield() bool {
	if d.log.Err() != nil {
		return false
	}
	if used, budget := d.log.Used(); used >= budget/2 {
		return false
	}
	return d.busy() && len(d.stacks.current.Load().layers) <= paceLayers
}

func (d *destager) busy() bool { return !d.foreground && d.pace.sample(d.log.Logged(), time.Now()) }

// hasSlack reports whether the layer at hand may take its time: the log has much room, and the next layer is not due yet.
func (d *destager) hasSlack() bool {
	next := d.stacks.current.Load().layers[1]
	due := next.complete.Load() && (next.end <= d.ledger.committedEnd() || !d.ledger.replicating.Load())
	used, budget := d.log.Used()
	return !due && used < budget/4 && time.Since(d.began) < slackTimeMax && !d.closing()
}

// progress notes which fraction of a layer is done, and waits while destaging shall yield.
func (d *destager) progress(share float64) {
	d.throttle.advance(share)
	for d.shouldYield() {
		began := time.Now()
		if !d.pause(paceTick) {
			return
		}
		d.throttle.excludePause(time.Since(began))
	}
}
