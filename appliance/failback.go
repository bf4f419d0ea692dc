package appliance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// failbackService starts, shows and stops the failbacks of a gateway's groups.
type failbackService struct {
	groups *groupSet
}

// newFailbackService returns the service for the groups in a set.
func newFailbackService(groups *groupSet) *failbackService {
	return &failbackService{groups: groups}
}

const (
	failbackPoll  = 500 * time.Millisecond // between two looks at the group's newest point
	failbackRound = 2 * time.Second        // at least, between the begins of two rounds
)

// What is said when the destination of a cutover writes where no gateway sees it.
const (
	nobodyHolds = "no gateway holds the group since it was cut over, or failed over: what the server writes on its disks is not in the cluster"
	nobodyNext  = "have a gateway that reaches the disks go on with them, this one or another: weir group restore --from GATEWAY/NAME --disk VOLUME=PATH; " +
		"or come back to how it was at the cutover: weir group takeover"
)

// failback brings the group back while another gateway goes on with it: it fills the folder that a restore would fill,
// follows, and has the group opened anew with it once it was handed over. Safe for concurrent use.
type failback struct {
	g      *group
	pins   pinKeeper
	from   ident.GroupID
	cancel context.CancelFunc
	joined chan struct{}
	wake   chan struct{} // something is to be done at once

	standby *replicate.Filling // of the goroutine
	release func()             // the point that it holds may go; nil: it holds none
	began   time.Time          // of the latest round

	mu     sync.Mutex
	holder ident.UUID // gateway, at the latest look
	lost   bool       // an operator says that it is gone for good
	st     api.Failback
}

// pinKeeper protects points from retention until release is called.
type pinKeeper interface {
	keep(ctx context.Context, purpose string, points ...*rpc.Point) (release func(), err error)
}

// failbacks is a group's only failback. Safe for concurrent use.
type failbacks struct {
	mu      sync.Mutex
	current *failback // nil: there was none
	closed  bool
}

// resumeFailback goes on with a failback that an earlier process has begun, if there is still something to bring back.
func resumeFailback(g *group) error {
	g.attach("failback", &failbacks{})
	from := g.record.get().Failback
	if from == nil {
		return nil
	}
	if g.parted.get() == nil { // something else was decided
		return errors.Join(g.record.change(func(f *groupFile) { f.Failback = nil }), os.RemoveAll(g.home.restoringFolder()))
	}
	if g.shipper == nil { // the next process may have one
		return nil
	}
	_, err := failbacksOf(g).begin(g, *from)
	return err
}

// begin starts the goroutine of a failback; the one that is running is returned as it is.
func (x *failbacks) begin(g *group, from ident.GroupID) (*failback, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return nil, fmt.Errorf("%w: weir is stopping", api.ErrUnavailable)
	}
	if x.current != nil && x.current.state() != api.FailbackFailed {
		return x.current, nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	f := &failback{g: g, pins: g.shared.pins, from: from, cancel: cancel, joined: make(chan struct{}), wake: make(chan struct{}, 1)}
	f.st = api.Failback{Group: from.String(), State: api.FailbackFilling, Began: time.Now()}
	x.current = f
	go func() {
		defer close(f.joined)
		f.run(ctx)
	}()
	return f, nil
}

func (x *failbacks) get() *failback {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.current
}

func failbacksOf(g *group) *failbacks { return operationOf[*failbacks](g) }

// forget drops a failback that was stopped.
func (x *failbacks) forget() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.current = nil
}

// describe implements operation.
func (x *failbacks) describe(out *api.Group) {
	if f := x.get(); f != nil {
		out.Failback = f.state()
	}
}

// stop ends a failback for this process; the next one goes on with it.
func (x *failbacks) stop() error {
	x.mu.Lock()
	x.closed = true
	f := x.current
	x.mu.Unlock()
	if f != nil {
		f.cancel()
		<-f.joined
	}
	return nil
}

// StartFailback implements admin.Failbacks.
func (s *failbackService) StartFailback(ctx context.Context, group string, in api.FailbackStart) (api.Failback, error) {
	g, err := s.groups.find(group)
	if err != nil {
		return api.Failback{}, err
	}
	if f := failbacksOf(g).get(); f != nil && f.state() != api.FailbackFailed {
		f.hurry(in.Lost)
		return f.describe(), nil
	}
	if err := returnable(g); err != nil {
		return api.Failback{}, err
	}
	ctx, end, err := g.gate.Begin(ctx, gate.Op{Kind: gate.Failback})
	if err != nil {
		return api.Failback{}, err
	}
	defer end()
	from, err := g.home.source(ctx, "", g.path.ID())
	if err == nil {
		err = g.shared.owner.fits(ctx, g.home, from)
	}
	if err != nil {
		return api.Failback{}, err
	}
	asking, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	if h, err := g.remote.Head(asking, from); err != nil {
		return api.Failback{}, clusterError(err)
	} else if nobody(g, h) && !in.Lost {
		return api.Failback{}, api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, nobodyHolds), "%s", nobodyNext)
	}
	if err := g.record.change(func(f *groupFile) { f.Failback = &from }); err != nil {
		return api.Failback{}, err
	}
	f, err := failbacksOf(g).begin(g, from)
	if err != nil {
		return api.Failback{}, err
	}
	f.hurry(in.Lost)
	g.event("info", "failback.started", "group "+g.name+" comes back: its newest point is compared with what this gateway holds")
	return f.describe(), nil
}

// nobody reports whether a cutover or a failover has left the group to no gateway.
func nobody(g *group, h replicate.Head) bool {
	return h.Gateway.String() == migrationOf(g).id() || h.Gateway == chain.FailedOver(h.Point.Group)
}

// returnable refuses a failback that makes no sense now.
func returnable(g *group) error {
	switch {
	case g.shipper == nil:
		return api.Advise(fmt.Errorf("%w: replication is off", api.ErrConflict), "start with --replication on")
	case g.parted.get() == nil:
		return api.Advise(fmt.Errorf("%w: this gateway holds group %s itself", api.ErrConflict, g.name),
			"run it at the gateway that the group was cut over from")

	}
	return g.decidable(api.GroupAct{Act: api.ActRestore})
}

// Failback implements admin.Failbacks.
func (s *failbackService) Failback(_ context.Context, group string) (api.Failback, error) {
	f, err := s.failbackOf(group)
	if err != nil {
		return api.Failback{}, err
	}
	return f.describe(), nil
}

// StopFailback implements admin.Failbacks.
func (s *failbackService) StopFailback(_ context.Context, group string) error {
	f, err := s.failbackOf(group)
	if err != nil {
		return err
	}
	if st := f.describe(); st.State == api.FailbackReturning && st.Error == "" {
		return fmt.Errorf("%w: the group was handed over, and is being taken", api.ErrConflict)
	}
	f.cancel()
	<-f.joined
	if f.g.record.get().Act == actRestore {
		return fmt.Errorf("%w: the group was handed over, and is being taken", api.ErrConflict)
	}
	failbacksOf(f.g).forget()
	if err := f.g.record.change(func(f *groupFile) { f.Failback = nil }); err != nil {
		return err
	}
	f.g.event("info", "failback.stopped", "the return of group "+f.g.name+" was stopped; this gateway is what it was")
	return os.RemoveAll(f.g.home.restoringFolder())
}

func (s *failbackService) failbackOf(group string) (*failback, error) {
	g, err := s.groups.find(group)
	if err != nil {
		return nil, err
	}
	f := failbacksOf(g).get()
	if f == nil {
		return nil, api.Advise(fmt.Errorf("%w: no failback goes on", api.ErrNotFound), "begin with: weir migrate failback")
	}
	return f, nil
}

func (f *failback) describe() api.Failback {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.st
}

func (f *failback) state() string { return f.describe().State }

func (f *failback) change(fn func(*api.Failback)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fn(&f.st)
}

// hurry has the goroutine look at once.
func (f *failback) hurry(lost bool) {
	f.mu.Lock()
	f.lost = f.lost || lost
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// run goes on until ctx ends, the group is taken, or trying again can not help.
func (f *failback) run(ctx context.Context) {
	g := f.g
	old := intercept.OpenOldContent(vfs.OS{}, g.home.folder())
	defer old.Close()
	f.standby = replicate.NewFilling(f.options(old))
	defer func() {
		f.standby.Close()
		if f.release != nil {
			f.release()
		}
	}()
	err := f.prepare()
	for err == nil {
		var taken bool
		taken, err = f.look(ctx)
		switch {
		case taken || ctx.Err() != nil:
			return
		case err != nil && hopeless(err) && !errors.Is(err, chain.ErrPartial):
		case err != nil:
			g.proc.log.Warn("failback", "error", err)
			f.change(func(st *api.Failback) { st.Error = err.Error() })
			err = nil
		}
		if err == nil {
			f.pause(ctx)
		}
	}
	f.fail(err)
}

// prepare makes a folder that was filled, and that the gateway did not come to start with, one that is filled on.
func (f *failback) prepare() error {
	return emptied(f.g.home.restoringFolder(), groupFile{})
}

func (f *failback) options(old *intercept.OldContent) replicate.RestoreOptions {
	g := f.g
	file := g.record.get()
	return replicate.RestoreOptions{
		Group: f.from, Provider: g.remote, Content: g.remote, Changes: g.remote, Near: old.ReadAt,
		Gateway: g.shared.gatewayID, GatewayName: g.proc.certName, Cluster: file.Cluster,
		Dir: g.home.restoringFolder(), Intercept: g.home.pathOptions(),
		Report: func(_ string, done, total int64) {
			f.change(func(st *api.Failback) { st.Done, st.Total = done, total })
		},
	}
}

func (f *failback) pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-f.wake:
	case <-time.After(failbackPoll):
	}
}

// look does what is to be done at the newest point; taken: the group is opened anew.
func (f *failback) look(ctx context.Context) (taken bool, err error) {
	asking, cancel := context.WithTimeout(ctx, clusterTimeout)
	h, err := f.g.remote.Head(asking, f.from)
	cancel()
	if err != nil {
		return false, err
	}
	f.mu.Lock()
	f.st.Holder, f.st.HandedOver, f.st.Head, f.st.Error = h.Name, h.HandedOver(), apiPoint(h.Point), ""
	if nobody(f.g, h) {
		f.st.Error = nobodyHolds + "; " + nobodyNext
	}
	if !f.holder.IsZero() && f.holder != h.Gateway { // it was said of the one before
		f.lost = false
	}
	f.holder = h.Gateway
	lost := f.lost
	f.mu.Unlock()
	own := h.Gateway == f.g.shared.gatewayID // an earlier attempt has come so far
	switch {
	case lost || own || h.HandedOver():
		err := f.take(ctx, h.Gateway)
		return err == nil, err
	case h.Point == f.standby.At() || time.Since(f.began) < failbackRound:
		return false, nil
	}
	return false, f.round(ctx, h)
}

// round brings the folder to a point.
func (f *failback) round(ctx context.Context, h replicate.Head) error {
	f.began = time.Now()
	keeping, cancel := context.WithTimeout(ctx, clusterTimeout)
	release, err := f.pins.keep(keeping, "return of group "+f.g.name, rpc.FromPoint(h.Point))
	cancel()
	if errors.Is(err, rpc.ErrUnknown) { // its time was over since it was the newest; the next look finds the one that is
		return nil
	}
	if err != nil {
		return err
	}
	if err := f.standby.Advance(ctx, h); err != nil {
		release()
		return err
	}
	if f.release != nil {
		f.release()
	}
	f.release = release
	filled := f.standby.Filled()
	f.change(func(st *api.Failback) {
		st.State, st.Held, st.Fetched, st.Near = api.FailbackFollowing, apiPoint(h.Point), filled.Fetched, filled.Near
		st.Rounds, st.Round = st.Rounds+1, time.Since(f.began).Seconds()
	})
	return nil
}

// take takes the group from the gateway that was seen to hold it, and has it opened anew with what was filled. When another
// one was faster, that one is followed from now on; it is not lost because the one before was.
func (f *failback) take(ctx context.Context, holder ident.UUID) error {
	if err := f.g.shared.owner.fits(ctx, f.g.home, f.from); err != nil {
		return err
	}
	before := f.state()
	f.change(func(st *api.Failback) { st.State = api.FailbackReturning })
	filled, err := f.standby.Finish(ctx, holder)
	if err != nil {
		f.mu.Lock()
		f.st.State, f.lost = before, f.lost && !errors.Is(err, rpc.ErrOwned)
		f.mu.Unlock()
		return errors.Join(err, f.prepare())
	}
	g := f.g
	there, err := exists(g.hooks.path(hookReturned))
	if err != nil {
		g.proc.log.Warn("the hook of a return is not seen", "error", err)
	}
	what := filledText(filled)
	err = g.record.change(func(file *groupFile) {
		file.Act, file.From, file.Disks, file.Filled, file.Failback = actRestore, f.from, nil, what, nil
		if there && !slices.Contains(file.Owed, hookReturned) {
			file.Owed = append(slices.Clone(file.Owed), hookReturned) // not before: the group may not come back
		}
	})
	if err != nil {
		return errors.Join(err, f.prepare())
	}
	g.event("warning", "group.decided", fmt.Sprintf("group %s is back; it is opened anew", g.name))
	g.shared.owner.reopen(g)
	return nil
}

// fail gives up; what the gateway holds is what it was. Another failback may begin in the same folder once this one is told
// to have failed, so that comes last.
func (f *failback) fail(err error) {
	g := f.g
	defer f.change(func(st *api.Failback) { st.State, st.Error = api.FailbackFailed, err.Error() })
	g.event("error", "failback.failed", fmt.Sprintf("group %s did not come back: %v; this gateway is what it was", g.name, err))
	f.standby.Close()
	if err := os.RemoveAll(g.home.restoringFolder()); err != nil {
		g.proc.log.Warn("what a failback has filled is left", "error", err)
	}
	if err := f.g.record.change(func(file *groupFile) { file.Failback = nil }); err != nil {
		g.proc.log.Warn("a failback that has failed is tried again at the next start", "error", err)
	}
}

// filledText says what filling a folder took.
func filledText(f replicate.Filled) string {
	return fmt.Sprintf("was filled from point %s: %d KiB were fetched, %d KiB of its old content had the right hashes",
		f.Point, f.Fetched>>10, f.Near>>10)
}

const hookPoll = 20 * time.Millisecond
