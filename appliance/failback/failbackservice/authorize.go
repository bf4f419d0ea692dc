package failbackservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/replicate/rpc"
)

// proposal is a permit that an administrator has yet to confirm.
type proposal struct {
	order   failback.Order
	plan    vmrestore.Plan
	refusal error  // why the machine gets no permit
	warning string // it may change without a new confirmation
	Group   string
	Domain  failback.Domain
	Effect  string
}

// effects returns the paragraphs that the administrator confirms.
func (p proposal) effects() []string {
	all := []string{p.Effect, p.warning}
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}

// failbackID matches the IDs that may become part of a file's name.
var failbackID = regexp.MustCompile(`^[0-9a-f-]{1,32}$`)

// authorize serves a request at a gateway. The cluster chooses the machines, so the confirmation
// covers exactly the listed effects.
func (s *Manager) authorize(ctx context.Context, in api.FailbackRequest) (api.FailbackRun, error) {
	if len(in.To) > 0 || in.Hold {
		return api.FailbackRun{}, fmt.Errorf("%w: give --to and --hold at the provider node", api.ErrInvalid)
	}
	if in.Dir != "" && !filepath.IsAbs(in.Dir) {
		return api.FailbackRun{}, api.At("dir", fmt.Errorf("%w: %q is not an absolute path", api.ErrInvalid, in.Dir))
	}

	run, orders, err := s.find(ctx, in.FailbackScope, failback.Report{})
	if err != nil {
		return run, err
	}

	if !unfinished(run) {
		return run, api.Advise(fmt.Errorf("%w: the latest failback of %s is %s, so there is nothing to authorize", api.ErrConflict, run.Title(), run.Stage), "%s",
			api.Step("to start another one, first run on "+run.Node, run.Command()))
	}

	namesOneGroup := slices.ContainsFunc(run.Machines, func(m api.FailbackMachine) bool {
		return m.Name == in.Machine || slices.Contains(m.Aliases, in.Machine)
	})
	if namesOneGroup && len(run.Machines) > 1 && run.FailbackScope != in.FailbackScope && run.OfGateway() {
		err := fmt.Errorf("%w: %s returns together with the other groups of %s", api.ErrConflict, in.Machine, run.Title())
		return run, api.WithAdvice(err, api.Step("to authorize that failback", run.Command()))
	}

	proposals, err := s.proposeAll(ctx, &run, orders, in)
	if err != nil {
		return run, err
	}
	if len(proposals) == 0 {
		return s.reportPermitsAgain(ctx, run, orders)
	}
	if ok, err := confirmed(&run, in, failback.Digest(proposals)); !ok {
		return run, err
	}

	s.agent.Retry() // the agent may not know this failback yet, and the gate must not take it for an ended one

	var report failback.Report
	for _, p := range proposals {
		if p.refusal != nil {
			s.gateway.Refuse(p.order, p.refusal)
			report.Updates = append(report.Updates, failback.Update{
				Failback: run.ID,
				Group:    p.Group,
				Task:     p.order.Task,
				Activity: failback.Activity{Error: p.refusal.Error()},
			})
			continue
		}

		if err := s.gateway.Permit(p.order, p.Domain); err != nil {
			return run, err
		}

		effects := strings.Join(p.effects(), " ")
		s.c.Proc.Event("warning", "failback.authorized", fmt.Sprintf("failback %s was authorized: %s", run.ID, effects))
		report.Updates = append(report.Updates, permittedUpdate(p.order))
	}

	return s.reportPermits(ctx, run, report)
}

// permittedUpdate tells the cluster that an order no longer waits for its permit.
func permittedUpdate(o failback.Order) failback.Update {
	update := failback.Update{Failback: o.Failback, Group: o.Group, Task: o.Task}
	if o.Task == failback.Authorize {
		update.Result = &failback.Result{}
	}
	return update
}

// reportPermits sends the report of an authorization, and returns the failback after it.
func (s *Manager) reportPermits(ctx context.Context, run api.FailbackRun, report failback.Report) (api.FailbackRun, error) {
	if err := s.agent.ReportPermits(ctx, report); err != nil {
		return run, s.adviseAlone(err)
	}
	run, _, err := s.find(ctx, run.FailbackScope, failback.Report{})
	return run, err
}

// reportPermitsAgain completes an authorization whose permits are stored, but whose report has not
// reached the cluster.
func (s *Manager) reportPermitsAgain(ctx context.Context, run api.FailbackRun,
	orders []failback.Order) (api.FailbackRun, error) {
	if !slices.Contains(run.WaitsFor, s.c.Proc.CertName) {
		return run, nil
	}

	var report failback.Report
	for _, o := range orders {
		if s.gateway.Permitted(o) {
			report.Updates = append(report.Updates, permittedUpdate(o))
		}
	}
	return s.reportPermits(ctx, run, report)
}

// confirmed reports whether a request accepts the effects that have a digest. A request for the
// effects gets the confirmation in run.
func confirmed(run *api.FailbackRun, in api.FailbackRequest, digest string) (bool, error) {
	switch confirmation := run.ID + "/" + digest; in.Authorize {
	case confirmation:
		return true, nil
	case "":
		run.Confirmation = confirmation
		return false, nil
	}
	return false, api.Advise(fmt.Errorf("%w: nothing was authorized, because the effects of the failback have changed", api.ErrConflict), "repeat the command")
}

// proposeAll returns the permits that are missing or that the request changes, and lists their
// effects in run. A machine that cannot return is an error only if there is nothing else to
// authorize.
func (s *Manager) proposeAll(ctx context.Context, run *api.FailbackRun, orders []failback.Order, in api.FailbackRequest) (proposals []proposal, _ error) {
	run.Effects, run.Confirmation = nil, ""

	// Each proposal takes several round trips, which the orders share.
	type outcome struct {
		proposal proposal
		needed   bool
		err      error
	}
	outcomes := make([]outcome, len(orders))
	daemon.InParallel(len(orders), func(i int) {
		out := &outcomes[i]
		out.needed, out.err = s.needsPermit(orders[i], in)
		if out.needed {
			out.proposal, out.err = s.propose(ctx, orders[i], in)
		}
	})

	var plans []vmrestore.Plan
	var refusals error
	for i, o := range orders {
		p, needed, err := outcomes[i].proposal, outcomes[i].needed, outcomes[i].err
		switch {
		case err != nil && (!needed || s.gateway.Permitted(o) || errors.Is(err, api.ErrUnavailable) || errors.Is(err, errStillProtected)):
			return nil, fmt.Errorf("%s: %w", o.Subject(), err)
		case err != nil:
			refusals = errors.Join(refusals, fmt.Errorf("%s: %w", o.Subject(), err))
			cause := strings.TrimSuffix(err.Error()+"; "+api.ProblemOf(err).Action, "; ")
			proposals = append(proposals, proposal{
				order:   o,
				Group:   o.Group,
				refusal: fmt.Errorf("%s; afterwards, authorize the failback again", cause),
			})
			stays := "Machine " + o.Name + " is not authorized, so it stays at the standby site with the machines that depend on it"
			if o.Served {
				stays = "Group " + o.GroupName + " is not authorized, so it stays at the standby site"
			}
			run.Effects = append(run.Effects, stays+": "+cause)
		case needed:
			proposals, plans = append(proposals, p), append(plans, p.plan)
			run.Effects = append(run.Effects, p.effects()...)
		}
	}

	if refusals != nil && len(plans) == 0 {
		return nil, refusals
	}

	warning, err := vmrestore.CheckTogether(plans...)
	if warning != "" {
		run.Effects = append(run.Effects, warning)
	}
	return proposals, err
}

// needsPermit reports whether an order has no permit with the arguments of a request. It refuses
// arguments that can have no effect.
func (s *Manager) needsPermit(o failback.Order, in api.FailbackRequest) (bool, error) {
	if o.Served {
		return !o.Canceled && o.Role == failback.AtHome && !s.gateway.Permitted(o), nil
	}
	if o.Canceled || !s.gateway.Permitted(o) {
		return !o.Canceled, nil
	}

	switch p, err := s.gateway.Permits.Load(o.Group); {
	case err != nil:
		return false, err
	case in.Libvirt != "" && in.Libvirt != p.Domain.Libvirt:
		return false, api.Advise(fmt.Errorf("%w: the failback is already authorized for the libvirt at %s", api.ErrConflict, p.Domain.Libvirt),
			"%s", api.Step("to choose another one, first run", in.Command()+" --cancel"))
	case in.Dir == "" || in.Dir == p.Domain.Dir:
		return false, nil
	case !p.Writes():
		return false, api.Advise(fmt.Errorf("%w: this gateway has no more files to create for the failback", api.ErrConflict), "leave out --dir")
	}

	return true, nil
}

func (s *Manager) propose(ctx context.Context, o failback.Order, in api.FailbackRequest) (p proposal, err error) {
	p.order, p.Group = o, o.Group
	if !failbackID.MatchString(o.Failback) || config.CheckGroupName(o.GroupName) != nil {
		return p, fmt.Errorf("%w: the cluster has sent the invalid names %.80q and %.80q", api.ErrInvalid, o.Failback, o.GroupName)
	}
	if o.Served {
		return homeVolumes{s.c}.propose(ctx, o)
	}

	if o.Role != failback.AtHome {
		p.Domain, _, err = s.gateway.Guests.Find(ctx, o)
		p.Effect = "The VM of machine " + o.GroupName + " is shut down on this host, and its domain is removed."
		return p, err
	}

	m, err := s.c.record(ctx, o.Group)
	if err == nil {
		p.Domain, err = s.homeDomain(o, m, in)
	}
	if err != nil {
		return p, err
	}

	permit := failback.Permit{Failback: o.Failback, Group: o.Group, Machine: o.GroupName, Domain: p.Domain}
	if p.plan, err = s.images.inspect(ctx, permit, cmp.Or(o.Base, fmt.Sprint(m.GetLive().GetPoint().GetEnd()))); err != nil {
		return p, err
	}

	p.Domain.Create, p.Domain.Confirmed, p.Effect = p.Domain.Create || p.plan.Missing, p.plan.Confirmation, effectOf(p.plan)

	if g, err := s.c.Groups.Find(o.Group); err == nil {
		_ = awaitReadOnly(ctx, g) // checkStale refuses a VM that is still protected
	}
	_, err = s.c.checkStale(ctx, o.Group, p.Domain)
	return p, err
}

// homeDomain returns the VM to which a machine returns. This gateway's own records take precedence
// over the cluster's.
func (s *Manager) homeDomain(o failback.Order, m *rpc.MachineRecord, in api.FailbackRequest) (d failback.Domain, _ error) {
	if entry := s.c.Groups.Named(o.GroupName); entry != nil && entry.Current().ID.String() != o.Group {
		return d, api.Advise(fmt.Errorf("%w: this gateway has another group with the name %s", api.ErrConflict, o.GroupName), "delete that group, or choose another host with --to")
	}

	earlier, _ := s.gateway.Permits.Load(o.Group) // a damaged permit is replaced
	if s.gateway.Permitted(o) {
		earlier.Domain.Dir = in.Dir
		return earlier.Domain, nil
	}

	source, _ := s.c.VMs.Source(o.GroupName)
	if source.QMP != "" {
		return d, fmt.Errorf("%w: it is not a VM of libvirt, so a failback cannot start it", api.ErrUnsupported)
	}

	d = failback.Domain{
		Libvirt:   cmp.Or(source.Libvirt, in.Libvirt, virt.SystemURI),
		UUID:      cmp.Or(source.UUID, m.GetIdentity()),
		Exclude:   source.Exclude,
		Name:      cmp.Or(m.GetHome().GetDomain(), o.GroupName),
		Autostart: m.GetHome().GetAutostart(),
		Dir:       in.Dir,
		Create:    earlier.Domain.Create,
	}

	return d, nil
}
