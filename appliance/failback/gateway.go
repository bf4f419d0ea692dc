package failback

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Images are the original images of the VMs at home. Every method can be repeated after an
// interruption.
type Images interface {
	// Save powers the VM off, and saves the blocks that differ from a snapshot. If an earlier
	// failback has already begun to overwrite the images, it returns p.Unsent.
	Save(ctx context.Context, p Permit, snapshot string, report func(api.Progress)) (api.UnsentWrites, error)
	// Sync makes the images equal to a point, or to the newest one for the zero point, and verifies
	// them. The VM cannot be started from then on.
	Sync(ctx context.Context, p Permit, point api.Point, report func(api.Progress)) error
	// Recheck is like Sync for the newest point, but compares those images in full that another
	// host could have written unnoticed.
	Recheck(ctx context.Context, p Permit, report func(api.Progress)) error
	// Preflight returns an error unless the host has all that the rest of the failback and the
	// start of the VM need.
	Preflight(ctx context.Context, p Permit) error
	// Retract reverses a Release that has failed. It changes nothing if the VM is running.
	Retract(ctx context.Context, p Permit) (running bool, _ error)
	// Release lets the VM run again, and starts it if run is set. It fails unless the cluster says
	// that the machine lives here.
	Release(ctx context.Context, p Permit, run bool) error
	// Adopt returns when this gateway protects the VM.
	Adopt(ctx context.Context, p Permit, report func(api.Progress)) error
	// Unpin releases the point that Sync keeps for its next call.
	Unpin(p Permit)
}

// Guests are the VMs at the standby site. Every method can be repeated after an interruption.
type Guests interface {
	// Find returns the protected VM of an order. planned means that a recovery plan has defined it,
	// so that it belongs to the nodes.
	Find(ctx context.Context, o Order) (_ Domain, planned bool, _ error)
	// Compare compares the whole copy with the VM, and repairs it.
	Compare(ctx context.Context, p Permit, report func(api.Progress)) error
	// Round returns a committed point that has all writes before the call.
	Round(ctx context.Context, p Permit) (api.Point, error)
	Power(ctx context.Context, p Permit) (Power, error)
	// Stop returns when the guest has shut down, and disables its autostart. It reports what an
	// operator must do for that.
	Stop(ctx context.Context, p Permit, report func(api.Progress)) error
	// Seal powers the VM off, and returns a committed point that has all of its writes.
	Seal(ctx context.Context, p Permit) (api.Point, error)
	// Resume returns the VM to p.Power.
	Resume(ctx context.Context, p Permit) error
	// Undefine removes the domain, but no disk. It fails if the VM is running.
	Undefine(ctx context.Context, p Permit) error
	// Drop deletes this gateway's copy. It fails unless another gateway has the group.
	Drop(ctx context.Context, p Permit) error
}

// Gateway does the tasks that its permits allow.
type Gateway struct {
	Permits Permits
	Images  Images
	Guests  Guests

	// These replace Images and Guests for attached volumes.
	HomeVolumes    Images
	StandbyVolumes Guests

	mu        sync.Mutex         // held while a permit is replaced
	busy      map[string]*work   // by group
	rechecked map[string]string  // by group, the failback in which Images.Recheck has succeeded since the end of the hold
	refused   map[string]refusal // by group
}

func (g *Gateway) images(p Permit) Images {
	if p.Served {
		return g.HomeVolumes
	}
	return g.Images
}

func (g *Gateway) guests(served bool) Guests {
	if served {
		return g.StandbyVolumes
	}
	return g.Guests
}

// refusal is the reason why an authorization has left a machine out.
type refusal struct {
	failback string
	cause    error
}

// work is the task or the Reclaim that is using a machine.
type work struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// acquire waits until nothing else uses the machine of a group. With interrupt, it cancels the
// present user.
func (g *Gateway) acquire(ctx context.Context, group string, interrupt bool) (_ context.Context, release func()) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for other := g.busy[group]; other != nil; other = g.busy[group] {
		if interrupt {
			other.cancel()
		}
		g.mu.Unlock()
		<-other.done
		g.mu.Lock()
	}

	if g.busy == nil {
		g.busy, g.rechecked = map[string]*work{}, map[string]string{}
	}

	ctx, cancel := context.WithCancel(ctx)
	w := &work{cancel, make(chan struct{})}
	g.busy[group] = w

	return ctx, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		cancel()
		delete(g.busy, group)
		close(w.done)
	}
}

// Reclaim ends a permit without the cluster, and then calls use while no task runs for the machine.
func (g *Gateway) Reclaim(ctx context.Context, p Permit, use func(context.Context) error) error {
	ctx, release := g.acquire(ctx, p.Group, true)
	defer release()
	if err := g.enter(p, ended); err != nil {
		return err
	}
	return use(ctx)
}

// Permitted reports whether the failback of an order has been authorized.
func (g *Gateway) Permitted(o Order) bool {
	p, err := g.Permits.Load(o.Group)
	return err == nil && p.covers(o)
}

// Permit authorizes the failback of an order to change a VM. A repeated call changes only the
// directory.
func (g *Gateway) Permit(o Order, d Domain) error {
	g.mu.Lock()
	defer g.mu.Unlock()

	earlier, _ := g.Permits.Load(o.Group) // a damaged permit is replaced
	if earlier.covers(o) {
		earlier.Domain.Dir = d.Dir
		return g.Permits.Store(earlier)
	}

	d.Create = d.Create || earlier.Domain.Create

	return g.Permits.Store(Permit{
		Failback: o.Failback,
		Group:    o.Group,
		Machine:  o.GroupName,
		Name:     o.Name,
		Plan:     o.Plan,
		Role:     o.Role,
		Domain:   d,
		Phase:    granted,
		Unsent:   earlier.Unsent,
		Served:   o.Served,
		Aliases:  o.Aliases,
	})
}

// Refuse makes the tasks of an order fail with cause until it has a permit, so that the other
// machines need not wait for one.
func (g *Gateway) Refuse(o Order, cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.refused == nil {
		g.refused = map[string]refusal{}
	}
	g.refused[o.Group] = refusal{o.Failback, cause}
}

func (g *Gateway) whyUnauthorized(o Order) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r, ok := g.refused[o.Group]; ok && r.failback == o.Failback {
		return r.cause
	}
	return ErrUnauthorized
}

// enter stores p with a new phase, unless a later failback has replaced it.
func (g *Gateway) enter(p Permit, phase Phase) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	now, err := g.Permits.Load(p.Group)
	switch {
	case err != nil || now.Failback == p.Failback && now.Phase == phase:
		return err
	case now.Failback != p.Failback:
		return ErrUnauthorized
	}
	p.Phase, p.Domain.Dir = phase, now.Domain.Dir
	return g.Permits.Store(p)
}

// allowed lists the phases in which a permit allows each task. They include the phase after the
// task, because its result may get lost.
var allowed = map[Role]map[Task][]Phase{
	AtHome: {
		Authorize: {granted},
		Save:      {granted, saved},
		Copy:      {saved},
		Follow:    {saved},
		CatchUp:   {saved},
		Finish:    {saved, complete},
		Start:     {complete, started},
		Adopt:     {started, ended},
		Retract:   {complete, started, ended},
		Withdraw:  {granted, saved, complete, started, ended},
	},
	AtStandby: {
		Compare:  {granted},
		Round:    {granted},
		Stop:     {granted, stopping},
		Seal:     {stopping, sealed},
		Undefine: {sealed},
		Drop:     {sealed, ended},
		Resume:   {granted, stopping, sealed, ended},
	},
}

// Execute is the Executor of a gateway.
func (g *Gateway) Execute(ctx context.Context, o Order, report func(api.Progress)) (Result, error) {
	ctx, release := g.acquire(ctx, o.Group, false)
	defer release()

	if o.Task == Compare && o.Role == AtStandby && !g.Permitted(o) {
		d, planned, err := g.guests(o.Served).Find(ctx, o)
		if err == nil && planned {
			err = g.Permit(o, d)
		}
		if err != nil {
			return Result{}, err
		}
	}

	switch p, err := g.Permits.Load(o.Group); {
	case err != nil && o.Task == Withdraw: // a damaged permit allows nothing
		return Result{}, nil
	case err != nil:
		return Result{}, err
	case !p.covers(o) && o.Canceled && o.Task != Retract: // nothing was changed
		return Result{}, nil
	case !p.covers(o):
		return Result{}, g.whyUnauthorized(o)
	case p.Phase == ended && !slices.Contains(allowed[p.Role][o.Task], ended):
		scope := api.FailbackScope{Plan: o.Plan, Machine: o.names().Title()}
		return Result{}, api.Advise(fmt.Errorf("%w: this gateway has ended its part in the failback of %s", api.ErrConflict, o.Subject()), "%s",
			api.Step("to cancel the failback", scope.Command()+" --cancel"))
	case !slices.Contains(allowed[p.Role][o.Task], p.Phase):
		return Result{}, fmt.Errorf("%w: machine %s was left unchanged, because this gateway's record is in the phase %s, which does not allow the task %.20q",
			api.ErrConflict, p.Machine, p.Phase, o.Task)
	case p.Phase == ended:
		return Result{}, nil
	case p.Role == AtHome:
		return g.atHome(ctx, o, p, report)
	default:
		return g.atStandby(ctx, o, p, report)
	}
}

// enterAfter enters a phase if the work before it has succeeded.
func (g *Gateway) enterAfter(work error, p Permit, phase Phase) error {
	if work != nil {
		return work
	}
	return g.enter(p, phase)
}

func (g *Gateway) atHome(ctx context.Context, o Order, p Permit, report func(api.Progress)) (_ Result, err error) {
	switch o.Task {
	case Save:
		if p.Phase == granted {
			p.Unsent, err = g.images(p).Save(ctx, p, o.Base, report)
		}
		return Result{Unsent: p.Unsent}, g.enterAfter(err, p, saved)
	case Copy:
		err = g.converge(ctx, p, report)
	case CatchUp:
		err = g.catchUp(ctx, p, report)
	case Follow:
		if o.Hold {
			g.swapRechecked(p.Group, "")
		}
		err = g.images(p).Sync(ctx, p, api.Point{}, report)
		if err == nil && o.Hold && p.Served { // the operator must learn of attached hosts before choosing the downtime
			err = g.images(p).Preflight(ctx, p)
		}
	case Finish:
		if p.Phase == saved {
			err = g.enterAfter(g.images(p).Sync(ctx, p, o.Last, report), p, complete)
		}
	case Start:
		if p.Phase == complete {
			err = g.enterAfter(g.images(p).Release(ctx, p, o.Running), p, started)
		}
	case Adopt:
		err = g.images(p).Adopt(ctx, p, report)
		p.Unsent, p.Domain.Create = api.UnsentWrites{}, false // only a canceled failback passes them on to the next one
		err = g.enterAfter(err, p, ended)
	case Retract:
		running := p.Phase == started
		if !running {
			running, err = g.images(p).Retract(ctx, p)
		}
		if running || err != nil {
			return Result{Running: running}, err
		}
		fallthrough
	case Withdraw:
		g.images(p).Unpin(p)
		err = g.enter(p, ended)
	}

	return Result{}, err
}

// catchUp is the last task before the downtime. It is repeated while other machines take long, but
// then without the full comparison, so that two large machines cannot keep each other waiting
// forever.
func (g *Gateway) catchUp(ctx context.Context, p Permit, report func(api.Progress)) error {
	rechecked := g.swapRechecked(p.Group, "") == p.Failback
	err := g.images(p).Preflight(ctx, p)
	if err == nil && !rechecked {
		began := time.Now()
		if err = g.images(p).Recheck(ctx, p, report); err == nil && time.Since(began) > time.Minute {
			err = g.images(p).Preflight(ctx, p)
		}
	}

	if err == nil {
		err = g.converge(ctx, p, report)
	}
	if err == nil {
		g.swapRechecked(p.Group, p.Failback)
	}
	return err
}

func (g *Gateway) swapRechecked(group, failback string) (before string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before, g.rechecked[group] = g.rechecked[group], failback
	return before
}

// shortSync is the duration of a copy after which little is left for the next one.
const shortSync = 2 * time.Second

// converge copies the newest point until that takes little time, or no less than before.
func (g *Gateway) converge(ctx context.Context, p Permit, report func(api.Progress)) error {
	for previous := time.Duration(0); ; {
		began := time.Now()
		err := g.images(p).Sync(ctx, p, api.Point{}, report)
		took := time.Since(began)
		if err != nil || took < shortSync || previous > 0 && took > previous*9/10 {
			return err
		}
		previous = took
	}
}

func (g *Gateway) atStandby(ctx context.Context, o Order, p Permit, report func(api.Progress)) (result Result, err error) {
	guests := g.guests(p.Served)
	switch o.Task {
	case Compare:
		err = guests.Compare(ctx, p, report)
	case Round:
		_, err = guests.Round(ctx, p)
	case Stop:
		if p.Phase == granted {
			p.Power, err = guests.Power(ctx, p)
		}
		if err = g.enterAfter(err, p, stopping); err == nil {
			result.Running, err = p.Power.Running, guests.Stop(ctx, p, report)
		}
	case Seal:
		if p.Phase == stopping {
			p.Last, err = guests.Seal(ctx, p)
		}
		result.Last, err = p.Last, g.enterAfter(err, p, sealed)
	case Undefine:
		err = guests.Undefine(ctx, p)
	case Drop:
		err = g.enterAfter(guests.Drop(ctx, p), p, ended)
	case Resume:
		if p.Phase != granted {
			err = guests.Resume(ctx, p)
		}
		err = g.enterAfter(err, p, ended)
	}

	return result, err
}
