package group

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	handoverPoll = 200 * time.Millisecond
	laggingPoll  = 3 * time.Second // a commit on a slow link can take long, so its reply cannot be awaited
	holdMax      = time.Minute     // without a reply of the leader, or without the last commit
	drainRounds  = 3               // with throttled hosts, before their writes are held
)

// handovers keeps both sides from acknowledging writes that the change of a group's gateway would
// lose. See raftstore/internal/commit for the leader's part. It is also the provider through which
// the shipper opens its sessions.
type handovers struct {
	*replicate.Remote
	g      *Group
	force  bool
	wanted chan struct{}

	waitUntil time.Time // if set, this gateway holds writes until it gets the group; used only by the shipper

	mu            sync.Mutex
	held, stopped bool
}

func newHandovers(g *Group, force bool) *handovers {
	h := &handovers{Remote: g.Remote, g: g, force: force, wanted: make(chan struct{}, 1)}
	g.Remote.OnHandover = func() {
		select {
		case h.wanted <- struct{}{}:
		default:
		}
	}
	g.Attach("handover", h)
	return h
}

// AnswerHandovers makes a group that is being started send its last writes when another gateway
// waits for it.
func AnswerHandovers(g *Group) error {
	if g.Shipper != nil {
		g.closing.Run("handovers", OperationOf[*handovers](g).run)
	}
	return nil
}

// OpenSession holds writes while the other gateway drains, because its last writes may make the
// takeover fail. If the cluster stops answering for holdMax, the hosts continue, as after any
// takeover during an outage.
func (h *handovers) OpenSession(ctx context.Context, q replicate.SessionRequest) (replicate.Session, error) {
	q.Force = q.Takeover && h.force
	waiting := !h.waitUntil.IsZero()
	if waiting {
		limited, cancel := context.WithDeadline(ctx, h.waitUntil)
		defer cancel()
		ctx = limited
	}

	s, err := h.Remote.OpenSession(ctx, q)
	expired := errors.Is(ctx.Err(), context.DeadlineExceeded)
	switch {
	case q.Takeover && errors.Is(err, rpc.ErrInUse):
		if h.hold() {
			h.waitUntil = time.Now().Add(holdMax)
		}
	case waiting && (err == nil || expired):
		h.waitUntil = time.Time{}
		h.release()
	}

	return s, err
}

// Describe implements Operation.
func (h *handovers) Describe(*api.Group) {}

// Stop implements Operation. It fails the held writes, because closing the frontends would wait for
// them.
func (h *handovers) Stop() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = true
	if h.held {
		h.g.Path.Fence(errors.New("the group was closed during a handover"))
	}
	return nil
}

func (h *handovers) hold() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.stopped {
		h.held = true
		h.g.Path.Hold()
	}
	return h.held
}

func (h *handovers) release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held = false
	h.g.RetractLastWrite()
	h.g.Path.Release()
}

func (h *handovers) run(ctx context.Context) {
	g := h.g
	for tick := time.Tick(laggingPoll); g.Path.Err() == nil; {
		select {
		case <-ctx.Done():
			return
		case <-h.wanted:
		case <-tick:
			pending := g.Path.Pending()
			oldest := pending.Oldest()
			if oldest.IsZero() || g.Proc.Clock.Now().Sub(oldest) < laggingPoll {
				continue
			}
		}

		st := g.Shipper.Status()
		if st.State != replicate.Following || st.Refused != nil || g.Protector() != nil {
			continue
		}
		if wanted, _ := h.report(ctx, false); wanted { // the next tick or reply repeats it
			h.drain(ctx)
		}
	}
}

// report fences the group if the other gateway has taken it.
func (h *handovers) report(ctx context.Context, drained bool) (wanted bool, _ error) {
	g := h.g
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	wanted, err := h.ReportHandover(ctx, g.Path.ID(), g.Shipper.Status().Term, drained)
	if errors.Is(err, rpc.ErrStaleTerm) { // the new term may be that of this gateway's shipper, or of its partner
		if head, failed := h.Head(ctx, g.Path.ID()); failed == nil && head.Name != g.Proc.CertName {
			g.fenceTaken(err)
		}
	}
	return wanted, err
}

// drain returns when the group is taken, when no gateway waits for it any more, or after holdMax.
func (h *handovers) drain(ctx context.Context) {
	g := h.g
	_, end, err := g.Gate.Begin(ctx, gate.Op{Kind: gate.Decide}) // a cutover also holds writes
	if err != nil {
		return
	}
	defer end()

	g.Event("warning", "group.handover", strings.TrimSuffix("another gateway is taking group "+g.Name+"; its last writes are being sent, "+
		"and later ones will fail; "+api.DescribeHosts(g.Hosts()), "; "))

	ctx, cancel := context.WithCancel(ctx)
	var drained atomic.Bool
	var sending sync.WaitGroup
	sending.Go(func() {
		if h.commitAll(ctx) == nil {
			drained.Store(true)
		} else {
			cancel()
		}
	})

	for replied := time.Now(); g.Path.Err() == nil && time.Since(replied) < holdMax && backoff.Sleep(ctx, handoverPoll) == nil; {
		if wanted, err := h.report(ctx, drained.Load()); wanted {
			replied = time.Now()
		} else if err == nil {
			break
		}
	}

	cancel()
	sending.Wait()
	h.release()
}

// commitAll holds the hosts' writes, and returns when all acknowledged ones are committed.
func (h *handovers) commitAll(ctx context.Context) error {
	g := h.g
	g.Path.SetHardThrottle(true)
	defer g.Path.SetHardThrottle(false)

	for range drainRounds {
		if _, err := g.SealAndCommit(ctx); err != nil {
			return err
		}
	}

	g.AccessSender.Sync(ctx)
	if !h.hold() {
		return apierr.ErrStopping
	}

	ctx, cancel := context.WithTimeout(ctx, holdMax)
	defer cancel()

	if _, err := g.SealAndCommit(ctx); err != nil {
		return err
	}

	g.AnnounceLastWrite(ctx)
	return nil
}
