package failbackservice

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/power"
	"github.com/weirstor/weir/target/backoff"
)

// guests implements failback.Guests.
type guests struct{ Components }

func domainOf(d failback.Domain) power.Domain { return power.Domain{Libvirt: d.Libvirt, UUID: d.UUID} }

// protected returns the group that has both the name and the ID, if it is the copy of a machine.
func (c Components) protected(name, id string) (*group.Group, error) {
	g, err := c.Groups.Find(id)
	if err == nil && (api.UnqualifiedName(g.Name) != api.UnqualifiedName(name) || g.Protector() == nil) {
		err = fmt.Errorf("%w: this gateway does not protect machine %s", api.ErrConflict, name)
	}
	return g, err
}

func (s guests) Find(ctx context.Context, o failback.Order) (d failback.Domain, planned bool, _ error) {
	if _, err := s.protected(o.GroupName, o.Group); err != nil {
		return d, false, err
	}
	source, _ := s.VMs.Source(o.GroupName)
	if source.Libvirt == "" {
		return d, false, fmt.Errorf("%w: machine %s is not a VM of libvirt, so a failback cannot shut it down", api.ErrUnsupported, o.Name)
	}
	d = failback.Domain{Libvirt: source.Libvirt, UUID: source.UUID}
	found, err := domainOf(d).Describe(ctx)
	return d, found.Planned, err
}

func (s guests) Compare(ctx context.Context, p failback.Permit, report func(api.Progress)) error {
	g, err := s.protected(p.Machine, p.Group)
	if err != nil {
		return err
	}
	switch result := g.Protector().Verify(ctx, g.Path.Volumes(), report); {
	case result == nil:
		return fmt.Errorf("%w: the protection of machine %s has ended", api.ErrConflict, p.Machine)
	case result.Error != "":
		return errors.New(result.Error)
	}
	return nil
}

func (s guests) Round(ctx context.Context, p failback.Permit) (api.Point, error) {
	return s.newPoint(ctx, p)
}

// newPoint returns the point of a round that begins after the call.
func (c Components) newPoint(ctx context.Context, p failback.Permit) (api.Point, error) {
	g, err := c.protected(p.Machine, p.Group)
	if err != nil {
		return api.Point{}, err
	}

	waiting, stop := g.WithRoundLimit(ctx)
	defer stop()

	release, err := g.Protector().HoldNewRound(waiting)
	if err != nil {
		return api.Point{}, err
	}
	defer release()

	point, err := g.SealAndCommit(ctx)
	return describe.Point(point), err
}

func (s guests) Power(ctx context.Context, p failback.Permit) (failback.Power, error) {
	found, err := domainOf(p.Domain).Describe(ctx)
	return failback.Power{Running: found.On, Autostart: found.Autostart}, err
}

func (s guests) Stop(ctx context.Context, p failback.Permit, _ func(api.Progress)) error {
	if err := domainOf(p.Domain).SetAutostart(ctx, false); err != nil {
		return err
	}
	return domainOf(p.Domain).Halt(ctx)
}

func (s guests) Seal(ctx context.Context, p failback.Permit) (last api.Point, _ error) {
	err := domainOf(p.Domain).OffAfter(ctx, func() (err error) {
		last, err = s.newPoint(ctx, p)
		return err
	})
	return last, err
}

func (s guests) Resume(ctx context.Context, p failback.Permit) error {
	if m, err := s.record(ctx, p.Group); err != nil || m.GetLive() == nil { // an operator may have taken the machine home in another way
		return err
	}
	if err := domainOf(p.Domain).SetAutostart(ctx, p.Power.Autostart); err != nil || !p.Power.Running {
		return err
	}
	return domainOf(p.Domain).Start(ctx)
}

func (s guests) Undefine(ctx context.Context, p failback.Permit) error {
	return domainOf(p.Domain).Undefine(ctx)
}

func (s guests) Drop(ctx context.Context, p failback.Permit) error {
	if entry := s.Groups.Named(p.Machine); entry != nil && entry.Current().ID.String() != p.Group {
		return nil // the name has been given to another group since
	}
	if err := s.awaitFence(ctx, p); err != nil {
		return err
	}
	return s.VMs.Drop(ctx, p.Machine)
}

// awaitFence waits until this gateway has learned that the home gateway has taken the group.
func (s guests) awaitFence(ctx context.Context, p failback.Permit) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		if g, err := s.Groups.Find(p.Group); err != nil || g.Diverged.Get() != nil { // VMs.Drop handles a group that is closed or gone
			return nil
		}
		if backoff.Sleep(ctx, statusPoll) != nil {
			return fmt.Errorf("%w: the copy of machine %s is kept until the cluster confirms that its home gateway has the group", api.ErrUnavailable, p.Machine)
		}
	}
}
