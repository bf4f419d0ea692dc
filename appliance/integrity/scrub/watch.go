package scrub

import (
	"context"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// Interval and timeout of polling the results of the nodes' scrubs.
const (
	scrubbedEvery   = 10 * time.Second
	scrubbedTimeout = 30 * time.Second
)

// scrubWatch polls the results of the nodes' scrubs, whoever started them, and offers the gateway's
// content for damage that they could not repair.
type scrubWatch struct {
	s *Scrubber

	mu      sync.Mutex
	handled map[string]handledScrub // by node
}

// handledScrub is the latest scrub of a node that the watch has handled.
type handledScrub struct {
	ended int64
	wait  time.Duration // current retry delay after a failed repair
	again time.Time     // time of the next retry; zero if none is needed
}

// Bounds of the delay before a failed repair is retried.
const (
	repairWaitMin = time.Minute
	repairWaitMax = time.Hour
)

// Start begins to watch the gateway's volumes and the results of the nodes' scrubs, and schedules
// the scrubs of the volumes.
func (s *Scrubber) Start() {
	s.proc.Closers.Every("damage to the volumes", damagePollEvery, s.volumes.poll)
	if every := s.scheduler.every; every > 0 {
		s.proc.Closers.Every("scrubs of the volumes", min(every, scheduleEveryMax), s.scheduler.scrubDue)
	}
	if s.proc.Config.Replication {
		s.watch = &scrubWatch{s: s, handled: map[string]handledScrub{}}
		s.proc.Closers.Every("scrubs of the nodes", scrubbedEvery, s.watch.poll)
	}
}

// poll requests the results once. A node that does not support the request counts as having found
// nothing.
func (w *scrubWatch) poll(ctx context.Context) {
	if w.s.proc.CheckStarted() != nil {
		return // repairs are not possible before the start has finished
	}

	ask, cancel := context.WithTimeout(ctx, scrubbedTimeout)
	defer cancel()

	r, err := rpc.NewPointsClient(w.s.cluster.Conn).Scrubbed(ask, &rpc.ScrubbedRequest{Everywhere: true})
	if err != nil {
		w.s.proc.Log.Debug("the results of the scrubs are not known", "err", err)
		return
	}

	for _, n := range r.GetNodes() {
		if n.GetEnded() != 0 && w.take(n.GetNode(), n.GetEnded(), time.Now()) {
			w.handle(ctx, n)
		}
	}
}

// take reports whether a scrub must be handled now, and marks it as handled. A nil watch always
// returns true.
func (w *scrubWatch) take(node string, ended int64, now time.Time) bool {
	if w == nil {
		return true
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	d := w.handled[node]
	if d.ended == ended && (d.again.IsZero() || now.Before(d.again)) {
		return false
	}
	if d.ended != ended {
		d.wait = 0
	}

	d.ended, d.again = ended, time.Time{}
	w.handled[node] = d
	return true
}

// postpone schedules a retry of a node's scrub, and reports whether it is the first retry. A nil
// watch does nothing.
func (w *scrubWatch) postpone(node string, now time.Time) (first bool) {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	d := w.handled[node]
	first = d.wait == 0
	d.wait = backoff.Policy{First: repairWaitMin, Max: repairWaitMax}.Next(d.wait)
	d.again = now.Add(d.wait)
	w.handled[node] = d
	return first
}

// handle repairs and reports a node's damage in this gateway's volumes. Other gateways handle their
// own volumes.
func (w *scrubWatch) handle(ctx context.Context, n *rpc.NodeScrub) {
	own := w.s.groups.ByID()
	node := describeScrub(n)
	node.Damages = nil

	for _, d := range n.GetDamages() {
		if id, err := rpc.ToUUID(d.GetGroup()); err == nil && own[id] != nil {
			node.Damages = append(node.Damages, scrubDamage(d))
		}
	}

	failed := w.s.repair(ctx, &node, func(api.Progress) {})
	if ctx.Err() != nil || failed && !w.postpone(n.GetNode(), time.Now()) && node.Mended == 0 {
		return // already reported
	}
	if node.Mended > 0 || len(node.Damages) > 0 || node.Repaired > 0 || node.DisksRepaired > 0 || node.DisksFailed > 0 || node.JournalDamaged > 0 {
		w.s.scrubEvents(node)
	}
}
