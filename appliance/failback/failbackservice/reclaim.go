package failbackservice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/target/shell"
)

// reclaimWait is how long a reclaim waits for a cluster that is probably lost.
const reclaimWait = 3 * time.Second

// reclaimer ends the failback of a VM or of attached volumes at home.
type reclaimer interface {
	// fetched reports whether the failback of a permit has left data that a reclaim would use or
	// remove.
	fetched(ctx context.Context, p failback.Permit) (bool, error)
	reclaimEffect(ctx context.Context, p failback.Permit, kind string) (string, error)
	reclaim(ctx context.Context, p failback.Permit, kind string, online bool) error
	nextAfterReclaim(ctx context.Context, p failback.Permit, online bool) string
}

func (s *Manager) reclaimerOf(p failback.Permit) reclaimer {
	if p.Served {
		return homeVolumes{s.c}
	}
	return s.images
}

// reclaimAdvice names the commands with which a home host continues alone.
func reclaimAdvice(scope api.FailbackScope) string {
	return api.Steps(api.Step("if the standby site is lost, use the last recovery point that has arrived", scope.Command()+" --release"),
		api.Step("or return the images to their state before the failback", scope.Command()+" --undo"))
}

// adviseAlone adds reclaimAdvice to the error of an exchange, if the cluster is unreachable and a
// VM of this host depends on it.
func (s *Manager) adviseAlone(err error) error {
	if err == nil || errors.Is(err, api.ErrConflict) || s.up() != nil {
		return err
	}
	if runs := s.fromPermits(); len(runs) > 0 {
		return api.Advise(err, "%s", runs[0].Action)
	}
	return err
}

// reclaim lets the VMs of an unfinished failback run at home. It needs only this host.
func (s *Manager) reclaim(ctx context.Context, in api.FailbackRequest) (run api.FailbackRun, _ error) {
	switch {
	case in.Reclaim != api.ReclaimRelease && in.Reclaim != api.ReclaimUndo:
		return run, api.At("reclaim", fmt.Errorf("%w: %q is neither release nor undo", api.ErrInvalid, in.Reclaim))
	case s.atNode() || len(in.To) > 0 || in.Hold || in.Dir != "" || in.Libvirt != "":
		return run, fmt.Errorf("%w: give --%s at the home gateway, without --to, --hold, --dir or --libvirt", api.ErrInvalid, in.Reclaim)
	}

	permits, online, err := s.reclaimable(ctx, in.FailbackScope)
	if err != nil {
		return run, err
	}

	run = api.FailbackRun{
		ID:            permits[0].Failback,
		FailbackScope: in.FailbackScope,
		Stage:         api.StageCanceling,
		Reason:        "this host continues without the standby site",
	}
	if online {
		run.Reason = "this host has ended its part in the failback, and nothing changes at the standby site"
	}

	for _, p := range permits {
		effect, err := s.reclaimerOf(p).reclaimEffect(ctx, p, in.Reclaim)
		if err != nil {
			return run, err
		}
		run.Effects = append(run.Effects, effect)
		run.Machines = append(run.Machines, api.FailbackMachine{
			Name:    p.Machine,
			GroupID: p.Group,
			Home:    s.c.Proc.CertName,
			Served:  p.Served,
		})
	}

	if ok, err := confirmed(&run, in, failback.Digest(run.Effects)); !ok {
		return run, err
	}

	for i, p := range permits {
		reclaim := func(ctx context.Context) error { return s.reclaimerOf(p).reclaim(ctx, p, in.Reclaim, online) }
		if err := s.gateway.Reclaim(ctx, p, reclaim); err != nil {
			return run, fmt.Errorf("%s: %w", p.Subject(), err)
		}
		s.c.Proc.Event("warning", "failback.reclaimed", fmt.Sprintf("failback %s was ended at this host: %s", p.Failback, run.Effects[i]))
		run.Notes = append(run.Notes, s.reclaimerOf(p).nextAfterReclaim(ctx, p, online))
	}

	if online && run.OfGateway() {
		run.Notes = []string{readOnlyAdvice("the volumes stay", run.Command())}
	}

	run.Stage, run.Ended, run.Effects = api.StageCanceled, time.Now().UTC(), nil
	return run, nil
}

// reclaimable returns the permits of a scope, unless the cluster answers that their failback
// continues.
func (s *Manager) reclaimable(ctx context.Context, scope api.FailbackScope) (permits []failback.Permit, online bool, _ error) {
	all, damage := permitFiles{s.c}.all()
	asPlan := api.FailbackScope{Plan: scope.Machine}
	if scope.Plan == "" && !slices.ContainsFunc(all, func(p failback.Permit) bool { return p.In(scope) }) &&
		slices.ContainsFunc(all, func(p failback.Permit) bool { return p.In(asPlan) }) {
		scope = asPlan
	}

	// The name of a gateway counts only if nothing else has that name.
	inScope := func(p failback.Permit) bool { return p.In(scope) }
	if scope.Plan == "" && !slices.ContainsFunc(all, inScope) {
		inScope = func(p failback.Permit) bool {
			wasHome := strings.HasPrefix(p.Scope().Machine, scope.Machine+"/")
			return p.Served && (wasHome || scope.Machine == s.c.Proc.CertName)
		}
	}

	asking, cancel := context.WithTimeout(ctx, reclaimWait)
	defer cancel()

	state, unreachable := s.exchange(asking, failback.Report{})
	for _, p := range all {
		// A permit of release 0.4.0 does not name its plan.
		known, _ := s.agent.Find(func(r api.FailbackRun) bool { return r.ID == p.Failback })
		if p.Role != failback.AtHome || (!inScope(p) && known.FailbackScope != scope) {
			continue
		}

		if i := slices.IndexFunc(state.Runs, func(r api.FailbackRun) bool { return r.ID == p.Failback && unfinished(r) }); i >= 0 {
			r := state.Runs[i]
			return nil, true, api.Advise(fmt.Errorf("%w: the standby site is reachable, and the failback of %s continues", api.ErrConflict, r.Title()),
				"%s", failback.HowToEnd(r.Command(), r.Stage))
		}

		guarded, err := s.reclaimerOf(p).fetched(ctx, p)
		if g, closed := s.c.Groups.Find(p.Group); closed == nil {
			if op, restoring := g.Gate.InProgress(gate.RestoreMachine, gate.UnfinishedRestore); restoring {
				text, advice := op.Describe(g.Name)
				err = api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, text), "%s", advice)
			}
		}

		if err != nil {
			return nil, false, err
		}
		if guarded || p.Open() {
			permits = append(permits, p)
		}
	}

	if len(permits) == 0 {
		return nil, false, errors.Join(fmt.Errorf("%w: no failback of %s keeps a VM on this host from starting, or has overwritten a volume",
			api.ErrNotFound, scope.Name()), damage)
	}

	return permits, unreachable == nil, nil
}

func (s *images) fetched(ctx context.Context, p failback.Permit) (bool, error) {
	return vmrestore.Guarded(ctx, s.targetOf(p))
}

func (*images) nextAfterReclaim(ctx context.Context, p failback.Permit, online bool) string {
	domain, err := domainOf(p.Domain).Describe(ctx)
	switch {
	case err != nil:
		return fmt.Sprintf("machine %s has no usable VM on this host: %v", p.Machine, err)
	case online:
		return "the images of VM " + domain.Name + " are usable; before you start it, undo the failover as runbooks/site-lost.md describes"
	}
	return api.Step("make sure that machine "+p.Machine+" is off at the standby site, and start it here, where it is not protected yet",
		shell.Join("virsh", "-c", p.Domain.Libvirt, "start", domain.Name))
}

// checkpoint returns the state that a reclaim of the given kind restores, or nil if the images were
// not written.
func (s *images) checkpoint(ctx context.Context, p failback.Permit, kind string) (*vmrestore.Checkpoint, imageRecord, error) {
	if guarded, err := vmrestore.Guarded(ctx, s.targetOf(p)); err != nil || !guarded {
		return nil, imageRecord{}, err
	}

	r, err := load[imageRecord](s.Proc, p.Group, imagesFile)
	wanted, other, flag, why := r.Latest, r.Original, " --undo", "no recovery point has arrived completely"
	if kind == api.ReclaimUndo {
		wanted, other, flag, why = r.Original, r.Latest, " --release", "this host has no saved state from before the failback"
	}
	if err != nil || wanted != nil {
		return wanted, r, err
	}

	err = fmt.Errorf("%w: machine %s was left unchanged, because %s", api.ErrConflict, p.Machine, why)
	if other != nil {
		err = api.Advise(err, "%s", api.Step("run instead", api.FailbackScope{Machine: p.Machine}.Command()+flag))
	}
	return nil, r, err
}

func (s *images) reclaimEffect(ctx context.Context, p failback.Permit, kind string) (string, error) {
	switch c, r, err := s.checkpoint(ctx, p, kind); {
	case c == nil:
		return "Machine " + p.Machine + " keeps its images as they are.", err
	case kind == api.ReclaimUndo:
		return "Machine " + p.Machine + " gets the images and the definition that it had before the failback. They lack all that it has written at the standby site.", nil
	default:
		return fmt.Sprintf("Machine %s gets its recovery point of %s. That lacks its later writes, and any unsent writes from before the failover. You cannot use --undo afterwards.",
			p.Machine, api.TimeText(r.Time)), nil
	}
}

// reclaim returns the VM to a checkpoint, and lets it start. It can be repeated after an
// interruption.
func (s *images) reclaim(ctx context.Context, p failback.Permit, kind string, online bool) error {
	s.copyOf(p.Group).close()
	c, r, err := s.checkpoint(ctx, p, kind)
	if err == nil {
		err = s.VMs.AllowStart(ctx, p.Machine)
	}

	if err == nil && c != nil {
		r.Synced = vmrestore.Result{}
		err = s.undoLogOf(p, &r).Rollback(ctx, s.targetOf(p), c)
	}

	if err == nil && online {
		err = s.clearMark(ctx, p)
	}
	if err != nil {
		return err
	}
	return s.forget(p)
}
