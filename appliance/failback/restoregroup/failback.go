package restoregroup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// FailbackService starts, shows and stops the failbacks of a gateway's groups.
type FailbackService struct {
	groups Groups
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	Find(name string) (*group.Group, error)
}

// NewFailbackService returns the service for the groups in a set.
func NewFailbackService(groups Groups) *FailbackService {
	return &FailbackService{groups: groups}
}

const (
	failbackPoll  = 500 * time.Millisecond // between two polls of the group's newest point
	failbackRound = 2 * time.Second        // minimum time between the starts of two rounds
)

// nobodyHolds describes a group whose servers write to disks that no gateway replicates.
const nobodyHolds = "no gateway has had the group since its cutover or failover, so the cluster does not have what the machine writes to its disks"

// nobodyHoldsAction returns the advice that goes with nobodyHolds.
func nobodyHoldsAction(group string) string {
	return api.Steps(
		api.Step("first restore the group from those disks, on any gateway that can reach them",
			"weir group restore --from GATEWAY/NAME --disk VOLUME=PATH"),
		api.Step("or return to the state at the cutover", "weir group takeover"+api.GroupArgument(group)))
}

// failback drives the Follower of a group for a direct failback. It keeps up with the newest
// point, and takes the group once that is handed over. It is safe for concurrent use.
type failback struct {
	g        *group.Group
	follower *Follower
	from     ident.GroupID
	cancel   context.CancelFunc
	joined   chan struct{}
	wake     chan struct{} // requests an immediate poll

	at    ident.Point // of the latest complete round; used only by the goroutine, like began
	began time.Time   // start of the latest round

	mu     sync.Mutex
	holder ident.UUID // the gateway that held the group at the latest poll
	lost   bool       // an operator has declared that gateway permanently lost
	st     api.Failback
}

// failbacks holds a group's single failback. It is safe for concurrent use.
type failbacks struct {
	mu      sync.Mutex
	current *failback // nil if there is none
	closed  bool
}

// ResumeFailback attaches the failback state to a group that is being started, and resumes an
// unfinished failback if the group is still read-only.
func ResumeFailback(g *group.Group) error {
	g.Attach("failback", &failbacks{})
	g.Attach("data of a failback", newFollower(g, g.Shared.Pins))
	from := g.Record.Get().Failback
	if from == nil {
		return nil
	}
	if g.Diverged.Get() == nil { // an operator has made another decision
		if err := g.Record.Change(func(f *group.Record) { f.Failback = nil }); err != nil {
			return err
		}
		return g.Proc.Files.RemoveAll(g.Home.RestoringDir())
	}
	if g.Shipper == nil { // replication may be on again at the next start
		return nil
	}

	_, err := failbacksOf(g).begin(g, *from)
	return err
}

// begin starts a failback in the background, or returns the one that is already running.
func (x *failbacks) begin(g *group.Group, from ident.GroupID) (*failback, error) {
	x.mu.Lock()
	defer x.mu.Unlock()

	if x.closed {
		return nil, fmt.Errorf("%w: weir is stopping", api.ErrUnavailable)
	}
	if x.current != nil && x.current.state() != api.FailbackFailed {
		return x.current, nil
	}

	ctx, cancel := context.WithCancel(context.Background())
	f := &failback{
		g:        g,
		follower: FollowerOf(g),
		from:     from,
		cancel:   cancel,
		joined:   make(chan struct{}),
		wake:     make(chan struct{}, 1),
	}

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

func failbacksOf(g *group.Group) *failbacks { return group.OperationOf[*failbacks](g) }

// forget drops a failback that was stopped.
func (x *failbacks) forget() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.current = nil
}

// Describe implements group.Operation.
func (x *failbacks) Describe(out *api.Group) {
	if f := x.get(); f != nil {
		out.Failback = f.state()
	}
}

// Waiting returns why the failback does not proceed, for the group's health.
func (x *failbacks) Waiting() string {
	f := x.get()
	if f == nil {
		return ""
	}

	st := f.describe()
	cause, advice := api.SplitObstacle(st.Error)
	if cause == "" || st.State == api.FailbackFailed {
		return ""
	}
	if advice == "" {
		advice = api.Step("it continues when you have removed the cause; to cancel it", "weir failback "+shell.Word(f.g.Name)+" --cancel")
	}
	return api.Obstacle("its failback waits: "+cause, advice)
}

// Stop implements group.Operation. The next process resumes the failback.
func (x *failbacks) Stop() error {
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
func (s *FailbackService) StartFailback(ctx context.Context, groupName string, in api.FailbackStart) (api.Failback, error) {
	g, err := s.groups.Find(groupName)
	if err != nil {
		return api.Failback{}, err
	}

	if f := failbacksOf(g).get(); f != nil && f.state() != api.FailbackFailed {
		if err := checkNoHosts(ctx, g); err != nil {
			return api.Failback{}, err
		}
		f.wakeUp(in.Lost)
		return f.describe(), nil
	}

	if err := checkFailback(g); err != nil {
		return api.Failback{}, err
	}

	ctx, end, err := g.Gate.Begin(ctx, gate.Op{Kind: gate.Failback})
	if err != nil {
		return api.Failback{}, err
	}
	defer end()

	from, err := g.Home.FindRestoreSource(ctx, "", g.Path.ID())
	if err == nil {
		err = g.Shared.Owner.CheckRestorable(ctx, g.Home, from)
	}
	if err != nil {
		return api.Failback{}, err
	}

	asking, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	h, err := g.Remote.Head(asking, from)
	if err != nil {
		return api.Failback{}, apierr.FromCluster(err)
	}
	if heldByNobody(g, h) && !in.Lost {
		return api.Failback{}, api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, nobodyHolds), "%s", nobodyHoldsAction(g.Name))
	}
	if err := CheckFits(ctx, g, h); err != nil {
		return api.Failback{}, fmt.Errorf("%w: the failback was not started: %w", api.ErrConflict, err)
	}
	if err := checkNoHosts(ctx, g); err != nil {
		return api.Failback{}, err
	}
	if err := g.Record.Change(func(f *group.Record) { f.Failback = &from }); err != nil {
		return api.Failback{}, err
	}

	f, err := failbacksOf(g).begin(g, from)
	if err != nil {
		return api.Failback{}, err
	}

	f.wakeUp(in.Lost)
	g.Event("info", "failback.started", "group "+g.Name+" is failing back: its newest point is compared with this gateway's content")
	return f.describe(), nil
}

// checkNoHosts refuses a command that would wait for hosts without a limit. Until the handover,
// they may attach again and read.
func checkNoHosts(ctx context.Context, g *group.Group) error {
	release, err := g.Shared.Access.Guard(ctx, "is being failed back", g.VolumeIDs()...)
	if err == nil {
		release()
	}
	return err
}

// heldByNobody reports whether a cutover or a failover has left the group to no gateway.
func heldByNobody(g *group.Group, h replicate.Head) bool {
	return h.Gateway.String() == migration.Of(g).ID() || h.Gateway == chain.FailedOver(h.Point.Group)
}

// checkFailback refuses a failback that does not apply to the group's current state.
func checkFailback(g *group.Group) error {
	switch {
	case g.Shipper == nil:
		return api.Advise(fmt.Errorf("%w: replication is off", api.ErrConflict), "start with --replication on")
	case g.Diverged.Get() == nil:
		return api.Advise(fmt.Errorf("%w: this gateway holds group %s itself", api.ErrConflict, g.Name),
			"run it at the gateway that the group was cut over from")

	}
	return g.CheckDecision(api.GroupAct{Act: api.ActRestore})
}

// Failback implements admin.Failbacks.
func (s *FailbackService) Failback(_ context.Context, group string) (api.Failback, error) {
	f, err := s.failbackOf(group)
	if err != nil {
		return api.Failback{}, err
	}
	return f.describe(), nil
}

var errTakingOver = api.Advise(fmt.Errorf("%w: this gateway is already taking the group over", api.ErrConflict),
	"that cannot be canceled; wait until it has finished")

// StopFailback implements admin.Failbacks.
func (s *FailbackService) StopFailback(ctx context.Context, groupName string) error {
	f, err := s.failbackOf(groupName)
	if err != nil {
		return err
	}
	if st := f.describe(); st.State == api.FailbackReturning && st.Error == "" {
		return errTakingOver
	}

	f.cancel()
	<-f.joined
	if f.g.Record.Get().Act == group.ActRestore {
		return errTakingOver
	}

	failbacksOf(f.g).forget()
	if err := f.g.Record.Change(func(f *group.Record) { f.Failback = nil }); err != nil {
		return err
	}

	f.g.Event("info", "failback.stopped", "the failback of group "+f.g.Name+" was stopped; its volumes here are unchanged")
	return f.follower.Undo(context.WithoutCancel(ctx))
}

func (s *FailbackService) failbackOf(group string) (*failback, error) {
	g, err := s.groups.Find(group)
	if err != nil {
		return nil, err
	}
	f := failbacksOf(g).get()
	if f == nil {
		return nil, api.WithAdvice(fmt.Errorf("%w: no failback is running", api.ErrNotFound),
			api.Step("to see the failbacks that a node has started, run", "weir failback"))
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

// wakeUp makes the goroutine poll immediately.
func (f *failback) wakeUp(lost bool) {
	f.mu.Lock()
	f.lost = f.lost || lost
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// run polls until ctx ends, the group is taken over, or an error is permanent.
func (f *failback) run(ctx context.Context) {
	g := f.g
	var err error
	for err == nil {
		var taken bool
		taken, err = f.poll(ctx)
		switch {
		case taken || ctx.Err() != nil:
			return
		case err != nil && isPermanent(err) && !wouldLose(err):
		case err != nil:
			g.Proc.Log.Warn("a failback round has failed; retrying", "err", err)
			f.change(func(st *api.Failback) { st.Error = api.CauseAndAdvice(err) })
			err = nil
		}

		if err == nil {
			f.pause(ctx)
		}
	}

	f.fail(ctx, err)
}

// prepare saves the unsent writes before the first round. A separate copy that an earlier release
// has begun is continued instead.
func (f *failback) prepare(ctx context.Context) error {
	begun, err := daemon.Exists(f.g.Home.RestoringDir())
	if err == nil && (!begun || Overwritten(f.g.Home)) {
		_, err = f.follower.SaveUnsent(ctx, f.from, "")
	}
	return err
}

func (f *failback) report(p api.Progress) {
	f.change(func(st *api.Failback) { st.Done, st.Total = p.Done, p.Total })
}

func (f *failback) pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-f.wake:
	case <-time.After(failbackPoll):
	}
}

// poll acts on the group's newest point. taken reports that the group has been taken over and is
// being reopened.
func (f *failback) poll(ctx context.Context) (taken bool, err error) {
	asking, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	h, err := f.g.Remote.Head(asking, f.from)
	cancel()

	if err == nil {
		err = f.prepare(ctx)
	}
	if err != nil {
		return false, err
	}

	attached := f.g.Shared.Access.CheckNoHosts(f.g.VolumeIDs()...)
	f.mu.Lock()
	f.st.Holder, f.st.HandedOver, f.st.Head, f.st.Error = h.Name, h.HandedOver(), describe.Point(h.Point), ""

	if attached != nil { // the command does not ask for the handover meanwhile
		f.st.Error = api.CauseAndAdvice(attached)
	}
	if down := f.holderDown(); down != "" && !f.lost && h.Gateway != f.g.Shared.GatewayID {
		f.st.Error = down
	}
	if heldByNobody(f.g, h) {
		f.st.Error = nobodyHolds + "; " + nobodyHoldsAction(f.g.Name)
	}
	if !f.holder.IsZero() && f.holder != h.Gateway { // the operator's declaration was about the previous gateway
		f.lost = false
	}

	f.holder = h.Gateway
	lost := f.lost
	f.mu.Unlock()

	own := h.Gateway == f.g.Shared.GatewayID // an earlier attempt has already taken the group
	switch {
	case lost || own || h.HandedOver():
		err := f.take(ctx, h.Gateway)
		return err == nil, err
	case h.Point == f.at || !h.Readable.Point.IsZero() || time.Since(f.began) < failbackRound:
		return false, nil
	}

	return false, f.round(ctx, h)
}

// holderDown returns why no handover can come from the gateway that has the group, with advice, or
// "".
func (f *failback) holderDown() string {
	seen, _, _ := f.g.Cluster.LatestOf(f.from)
	switch seen.GetContact().GetState() {
	case api.GatewaySilent, api.GatewayStopped, api.GatewayRevoked:
		return api.Obstacle("gateway "+seen.GetGatewayName()+" is down, so it cannot hand the group over",
			api.Step("start it; or if it is lost, continue without its unsent writes", api.FailbackScope{Machine: f.g.Name}.Command()+" --lost"))
	}
	return ""
}

// round updates the directory to the point of h.
func (f *failback) round(ctx context.Context, h replicate.Head) error {
	f.began = time.Now()
	filled, err := f.follower.Advance(ctx, h, f.report)
	if errors.Is(err, rpc.ErrUnknown) { // retention has deleted the point; the next poll finds a newer one
		return nil
	}
	if err != nil {
		return err
	}

	f.at = h.Point
	f.change(func(st *api.Failback) {
		st.State, st.Held, st.Fetched, st.Near = api.FailbackFollowing, describe.Point(h.Point), filled.Fetched, filled.Near
		st.Rounds, st.Round = st.Rounds+1, time.Since(f.began).Seconds()
	})

	return nil
}

// take takes the group from holder, and reopens it from the filled directory. If another gateway
// took the group first, the failback tracks that one from now on, and does not consider it lost.
func (f *failback) take(ctx context.Context, holder ident.UUID) error {
	before := f.state()
	f.change(func(st *api.Failback) { st.State = api.FailbackReturning })
	err := f.follower.Take(ctx, f.from, holder, f.report)
	if err != nil {
		f.mu.Lock()
		f.st.State, f.lost = before, f.lost && !errors.Is(err, rpc.ErrOwned)
		f.mu.Unlock()
	}
	return err
}

// fail abandons the failback, and leaves the group's own data unchanged. It sets the failed state
// last, because that lets another failback start in the same directory.
func (f *failback) fail(ctx context.Context, err error) {
	g := f.g
	defer f.change(func(st *api.Failback) { st.State, st.Error = api.FailbackFailed, err.Error() })
	g.Event("error", "failback.failed", fmt.Sprintf("the failback of group %s has failed: %v; its volumes here are unchanged", g.Name, err))
	if err := f.follower.Undo(ctx); err != nil {
		g.Proc.Log.Warn("the data that a failback has copied could not be removed", "err", err)
	}
	if err := f.g.Record.Change(func(file *group.Record) { file.Failback = nil }); err != nil {
		g.Proc.Log.Warn("a failback that has failed is tried again at the next start", "err", err)
	}
}

// filledText summarizes how much data was fetched and how much was reused.
func filledText(f replicate.Filled) string {
	return fmt.Sprintf("was filled from point %s: %d KiB were fetched, %d KiB of its old content had the right hashes",
		f.Point, f.Fetched>>10, f.Near>>10)
}
