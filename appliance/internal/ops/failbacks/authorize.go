package failbacks

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/recovery/failback"
	"github.com/weirstor/weir/appliance/transfer/vmrestore"
)

// proposal is a permit that an administrator has yet to confirm.
type proposal struct {
	order  failback.Order
	Group  string
	Domain failback.Domain
	Effect string
}

// failbackID matches the IDs that may become part of a file's name.
var failbackID = regexp.MustCompile(`^[0-9a-f-]{1,32}$`)

// authorize serves a request at a gateway. The cluster chooses the machines, so the confirmation covers exactly the listed effects.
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
			api.Step("to start another one, first run at a provider node", run.Command()))
	}
	run.Effects, run.Confirmation = nil, ""
	var proposals []proposal
	for _, o := range orders {
		if o.Canceled || s.gateway.Permitted(o) {
			continue
		}
		p, err := s.propose(ctx, o, in)
		if err != nil {
			return run, fmt.Errorf("machine %s: %w", o.Name, err)
		}
		proposals, run.Effects = append(proposals, p), append(run.Effects, p.Effect)
	}
	switch confirmation := run.ID + "/" + failback.Digest(proposals); {
	case len(proposals) == 0:
		return run, nil
	case in.Authorize == "":
		run.Confirmation = confirmation
		return run, nil
	case in.Authorize != confirmation:
		return run, api.Advise(fmt.Errorf("%w: nothing was authorized, because the effects of the failback have changed", api.ErrConflict), "repeat the command")
	}
	s.agent.Retry() // the agent may not know this failback yet, and the gate must not take it for an ended one
	var report failback.Report
	for _, p := range proposals {
		if err := s.gateway.Permit(p.order, p.Domain); err != nil {
			return run, err
		}
		s.c.Proc.Event("warning", "failback.authorized", fmt.Sprintf("failback %s was authorized: %s", run.ID, p.Effect))
		update := failback.Update{Failback: run.ID, Group: p.Group, Task: p.order.Task} // so that the reply no longer asks for this command
		if update.Task == failback.Authorize {
			update.Result = &failback.Result{}
		}
		report.Updates = append(report.Updates, update)
	}
	run, _, err = s.find(ctx, in.FailbackScope, report)
	return run, err
}

func (s *Manager) propose(ctx context.Context, o failback.Order, in api.FailbackRequest) (p proposal, err error) {
	p.order, p.Group = o, o.Group
	if !failbackID.MatchString(o.Failback) || config.CheckGroupName(o.GroupName) != nil {
		return p, fmt.Errorf("%w: the cluster has sent the invalid names %.80q and %.80q", api.ErrInvalid, o.Failback, o.GroupName)
	}
	if o.Role != failback.AtHome {
		p.Domain, _, err = s.gateway.Guests.Find(ctx, o)
		p.Effect = "The VM of machine " + o.GroupName + " is shut down on this host, and its domain is removed."
		return p, err
	}
	if p.Domain, err = s.homeDomain(ctx, o, in); err != nil {
		return p, err
	}
	head, err := s.c.point(ctx, o.Group, api.LatestPoint, "")
	if err != nil {
		return p, err
	}
	content, err := s.c.content(ctx, o.GroupName, head)
	if err != nil {
		return p, err
	}
	plan, err := vmrestore.Inspect(ctx, targetOf(p.Domain), content)
	p.Domain.Create, p.Effect = plan.Missing, effectOf(plan)
	return p, err
}

// homeDomain returns the VM to which a machine returns. This gateway's own records take precedence over the cluster's.
func (s *Manager) homeDomain(ctx context.Context, o failback.Order, in api.FailbackRequest) (d failback.Domain, _ error) {
	if entry := s.c.Groups.Named(o.GroupName); entry != nil && entry.Current().ID.String() != o.Group {
		return d, api.Advise(fmt.Errorf("%w: this gateway has another group with the name %s", api.ErrConflict, o.GroupName), "delete that group, or choose another host with --to")
	}
	m, err := s.c.record(ctx, o.Group)
	if err != nil {
		return d, err
	}
	source, _ := s.c.VMs.Source(o.GroupName)
	if source.QMP != "" {
		return d, fmt.Errorf("%w: it is not a VM of libvirt, so a failback cannot start it", api.ErrUnsupported)
	}
	d = failback.Domain{Libvirt: cmp.Or(source.Libvirt, in.Libvirt, virt.SystemURI), UUID: cmp.Or(source.UUID, m.GetIdentity()), Exclude: source.Exclude,
		Name: cmp.Or(m.GetHome().GetDomain(), o.GroupName), Autostart: m.GetHome().GetAutostart(), Dir: in.Dir}
	return d, s.c.checkStale(ctx, o.Group, d)
}

func effectOf(plan vmrestore.Plan) string {
	var paths []string
	for _, d := range plan.Disks {
		paths = append(paths, d.Image)
	}
	effect := "VM %s: its unsent writes are saved, and then these images are overwritten: %s."
	if plan.Missing {
		effect = "VM %s is created, with these images: %s."
	} else if plan.Running {
		effect = "VM %s is powered off, its unsent writes are saved, and then these images are overwritten: %s."
	}
	return strings.Join(append([]string{fmt.Sprintf(effect, plan.Domain, strings.Join(paths, ", "))}, plan.Notes...), " ")
}
