package scrub

import (
	"context"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// How a gateway follows the scrubs that the nodes begin by themselves.
const (
	scrubbedEvery   = 10 * time.Second
	scrubbedTimeout = 30 * time.Second
)

// scrubWatch has a gateway learn what scrubs of the nodes have found, whoever began them, and offer its own content of what they
// could not repair.
type scrubWatch struct {
	s *Scrubber

	mu      sync.Mutex
	handled map[string]handledScrub // by node
}

// handledScrub is the last scrub of a node that was dealt with.
type handledScrub struct {
	ended int64
	wait  time.Duration // until it is dealt with again, because it could not be
	again time.Time     // zero: it is done with
}

// How long what could not be mended waits for the next try.
const (
	repairWaitMin = time.Minute
	repairWaitMax = time.Hour
)

// Start begins to follow the scrubs of the nodes.
func (s *Scrubber) Start() {
	if s.proc.Config.Replication {
		s.watch = &scrubWatch{s: s, handled: map[string]handledScrub{}}
		s.proc.Closers.Every("scrubs of the nodes", scrubbedEvery, s.watch.poll)
	}
}

// poll asks once. Nodes that do not know the question have found nothing.
func (w *scrubWatch) poll(ctx context.Context) {
	if w.s.proc.CheckStarted() != nil {
		return // it could not deal with what it learns
	}
	ask, cancel := context.WithTimeout(ctx, scrubbedTimeout)
	defer cancel()
	r, err := rpc.NewPointsClient(w.s.cluster.Conn).Scrubbed(ask, &rpc.ScrubbedRequest{Everywhere: true})
	if err != nil {
		w.s.proc.Log.Debug("what scrubs have found is not known", "err", err)
		return
	}
	for _, n := range r.GetNodes() {
		if n.GetEnded() != 0 && w.take(n.GetNode(), n.GetEnded(), time.Now()) {
			w.handle(ctx, n)
		}
	}
}

// take reports whether a scrub is to be dealt with now, and notes that it is. A nil watch notes nothing.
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

// postpone has the node's scrub dealt with again later, and reports whether that is the first time. A nil watch does not.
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

// handle mends what of this gateway's volumes a node can not read, and tells of it. Other volumes are for their gateways.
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
		return // told already
	}
	if node.Mended > 0 || len(node.Damages) > 0 || node.Repaired > 0 {
		w.s.scrubEvents(node)
	}
}
