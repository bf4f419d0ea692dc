package failbackservice

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/backoff"
)

// standbyVolumes implements failback.Guests for a group of attached volumes. It finds the group by
// its UUID, because the name may differ from that at home.
type standbyVolumes struct{ Components }

// Find needs no authorization: a node can fence any group, and the handover disconnects no host and
// loses no write.
func (s standbyVolumes) Find(ctx context.Context, o failback.Order) (_ failback.Domain, planned bool, _ error) {
	g, err := s.awaitDecided(ctx, o.Group)
	if err == nil {
		err = g.CheckOrdinary("be handed over")
	}
	return failback.Domain{}, true, err
}

func (s standbyVolumes) Compare(ctx context.Context, p failback.Permit, _ func(api.Progress)) error {
	_, err := s.Round(ctx, p)
	return err
}

// describe adds the group's hosts and adopted disks to the result of a task.
func (s standbyVolumes) describe(groupID string, result *failback.Result) {
	g, err := s.Groups.Find(groupID)
	if err != nil {
		return
	}

	hosts := g.Hosts()
	result.Hosts = api.DescribeHosts(hosts)
	for _, h := range hosts {
		if h.Protocol == api.ProtocolNBD && !slices.Contains(result.NBD, h.Volume) {
			result.NBD = append(result.NBD, h.Volume)
		}
	}

	for _, v := range g.Path.Volumes() {
		if v.Image() != "" {
			result.Adopted = append(result.Adopted, v.Image())
		}
	}
}

func (s standbyVolumes) Round(ctx context.Context, p failback.Permit) (api.Point, error) {
	g, err := s.awaitDecided(ctx, p.Group)
	if err != nil {
		return api.Point{}, err
	}
	if g.Moved() {
		return describe.Point(g.Path.Ledger().Committed), nil
	}

	// A node that cannot store the rules holds the failback up while the hosts are still working.
	if err := g.AccessSender.Resend(ctx); err != nil {
		return api.Point{}, err
	}

	// So does everything else that would stop the handover. By then, other groups have no hosts.
	if err := migration.CheckHandOver(ctx, g); err != nil {
		return api.Point{}, err
	}

	point, err := g.SealAndCommit(ctx)
	return describe.Point(point), err
}

func (standbyVolumes) Power(context.Context, failback.Permit) (failback.Power, error) {
	return failback.Power{Running: true}, nil
}

// Stop waits for the hosts to detach, and hands the group over.
func (s standbyVolumes) Stop(ctx context.Context, p failback.Permit, report func(api.Progress)) error {
	g, err := s.Groups.Find(p.Group)
	if err != nil {
		return err
	}

	unguard := func() {}
	defer func() { unguard() }()

	awaitHosts := func(ctx context.Context) error {
		for {
			release, err := g.Shared.Access.GuardAfterLogout(ctx, "is returning to its home gateway", g.VolumeIDs()...)
			if err == nil {
				unguard = release
				report(api.Progress{})
				return g.AccessSender.Resend(ctx) // the home gateway loads the rules from the nodes
			}
			report(api.Progress{Waiting: api.CauseAndAdvice(err)})
			if err := backoff.Sleep(ctx, daemon.StartPoll); err != nil {
				return err
			}
		}
	}

	return migration.HandOver(ctx, g, handoverSnapshot(p.Failback), awaitHosts, func(api.Progress) {})
}

// handoverSnapshot returns the name that every attempt of a failback's handover gives to its last
// point. A node can thereby tell these snapshots from those of other cutovers.
func handoverSnapshot(failbackID string) string { return migration.SnapshotPrefix + failbackID }

func (s standbyVolumes) Seal(ctx context.Context, p failback.Permit) (api.Point, error) {
	id, err := groupID(p.Group)
	if err != nil {
		return api.Point{}, err
	}
	h, err := s.head(ctx, id)
	if err == nil && !h.HandedOver() {
		err = errNotHandedOver(p)
	}
	return describe.Point(h.Point), err
}

// Resume takes the group back, unless an operator has given it to someone else.
func (s standbyVolumes) Resume(ctx context.Context, p failback.Permit) error {
	g, err := s.awaitDecided(ctx, p.Group)
	if err != nil {
		return err
	}
	if err := migration.AbortHandover(ctx, g); err != nil || g.Diverged.Get() == nil {
		return err
	}

	h, err := s.head(ctx, g.Path.ID())
	free := h.Gateway == g.Shared.GatewayID || (h.HandedOver() && h.Name == s.Proc.CertName)
	if err != nil || !free {
		return err
	}
	if _, err := s.Gateway.DecideGroup(ctx, g.Name, api.GroupAct{Act: api.ActTakeover}); err != nil {
		return err
	}
	if g, err = s.awaitDecided(ctx, p.Group); err != nil {
		return err
	}
	if err := g.CheckWritable(); err != nil {
		return err
	}
	return g.Hooks.Run(ctx, group.HookResume)
}

// Undefine deletes the group, which frees its adopted disks.
func (s standbyVolumes) Undefine(ctx context.Context, p failback.Permit) error {
	if s.Groups.Named(p.Group) == nil {
		return nil
	}

	g, err := s.Groups.Find(p.Group)
	if err != nil {
		return err
	}
	if !g.Moved() || uint64(g.Path.Ledger().Committed.End) > p.Last.End {
		return fmt.Errorf("%w: group %s is kept, because this gateway has taken it again since its handover", api.ErrConflict, g.Name)
	}

	moved, err := intercept.MoveRepairFiles(g.Proc.Files.FS(), g.Home.Dir(), restoregroup.UnsentDir(g.Proc))
	for _, path := range moved {
		g.Event("warning", "failback.unsent", "the blocks that a repair of group "+g.Name+" has saved are now in "+path)
	}

	if err != nil {
		return err
	}
	return s.Gateway.DropGroup(ctx, g.Name, false)
}

// Drop finds nothing left to delete.
func (standbyVolumes) Drop(context.Context, failback.Permit) error { return nil }
