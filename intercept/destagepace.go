package intercept

import (
	"time"
)

// These constants control when destaging yields to the frontends. Data is as safe in the log as in the base, while destaging
// competes with the frontends for memory bandwidth, page cache and the disk. As long as the log has free space, destaging
// therefore waits until the hosts are quiet.
const (
	paceTick   = 20 * time.Millisecond
	paceBusy   = 40 << 20 // write rate, in bytes per second, above which the frontends count as busy
	paceLayers = 8        // most layers that may wait, because every read searches all of them

	slackTimeMax = 2 * time.Second // per layer; bounds the delay for callers that wait for an image or a move
)

// hostLoad tracks how busy the frontends are. Only the destager uses it.
type hostLoad struct {
	at   time.Time // time of the last sample
	tail int64     // bytes that were logged by then
	busy bool
}

// sample records the number of bytes logged so far, and reports whether the frontends are busy.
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

// shouldYield reports whether destaging should pause in favour of the frontends. The pause always ends: either the hosts become
// quiet, or their writes fill half of the log.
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

// hasSlack reports whether the current layer may be destaged slowly, because the log is mostly free and the next layer is not
// due yet.
func (d *destager) hasSlack() bool {
	next := d.stacks.current.Load().layers[1]
	due := next.complete.Load() && (next.end <= d.ledger.committedEnd() || !d.ledger.replicating.Load())
	used, budget := d.log.Used()
	return !due && used < budget/4 && time.Since(d.began) < slackTimeMax && !d.closing()
}

// progress records the completed fraction of the layer, and blocks while destaging should yield.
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
