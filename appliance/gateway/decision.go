package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// DecideGroup implements admin.Groups. It records the decision and reopens the group, which carries
// it out. Other groups are not affected.
func (gw *Gateway) DecideGroup(ctx context.Context, group string, a api.GroupAct) (d api.GroupDecision, err error) {
	if a.Act == api.ActCancel {
		return gw.cancelRestore(ctx, group)
	}

	admitted, err := gw.proc.BeginUnmirrored(daemon.RestoreOntoDisks, len(a.Disks) > 0)
	if err != nil {
		return d, err
	}
	defer admitted()

	entry, err := gw.groups.Entry(group)
	if err != nil {
		return d, err
	}
	defer entry.BeginDecision()()

	was := entry.Current()
	if err := gw.checkDecision(entry, was, a); err != nil {
		return d, err
	}

	images, err := gw.inspectDisks(a.Disks, was.Group, a.TrustDisks)
	if err != nil {
		return d, err
	}

	if g := was.Group; g != nil {
		op := gate.Op{Kind: gate.Decide}
		if a.From != "" && g.Diverged.Get() == nil {
			op.Kind = gate.Replace
		}
		if _, err := g.Gate.Supersede(ctx, gate.Op{Kind: gate.Cutover}); err != nil { // it may be filling its destination for hours
			return d, err
		}

		_, end, err := g.Gate.Begin(ctx, op)
		if err != nil {
			return d, err
		}
		defer end()
	}

	d = api.GroupDecision{Act: a.Act, Group: was.ID.String()}
	var from ident.GroupID
	if a.Act == api.ActRestore {
		if err := gw.proc.CheckSpaceForGroup(); err != nil {
			return d, err
		}
		if from, err = entry.Home.FindRestoreSource(ctx, a.From, was.ID); err == nil {
			err = gw.CheckRestorable(ctx, entry.Home, from)
		}
		if err == nil {
			err = gw.checkImages(ctx, from, images, a)
		}
		if err != nil {
			return d, err
		}

		d.Group = from.String()
		release, refusal := gw.shared.Access.Guard(ctx, "is being restored", entry.Home.VolumeIDs()...)
		if refusal != nil {
			return d, refusal
		}

		entry.Home.AfterOpening(release)
		defer func() {
			if err != nil {
				release()
			}
		}()
	}

	if g := was.Group; g != nil {
		if a.Act == api.ActTakeover {
			if err := gw.checkSameHistory(ctx, g); err != nil {
				return d, err
			}
		}

		if a.Act == api.ActOverwrite {
			if err := gw.checkNotSmaller(ctx, g); err != nil {
				return d, err
			}
		}

		if d.Group == was.ID.String() { // if another group is restored, this group's clone may keep running
			if err := g.ConfirmReturn(ctx, a); err != nil {
				return d, err
			}
			if err := migration.Of(g).WithdrawClone(ctx); err != nil {
				return d, err
			}
		}

		if err := migration.Of(g).AbortForDecision(a.Act); err != nil {
			return d, err
		}
	}

	return d, gw.recordDecision(entry, was, a, from)
}

func (gw *Gateway) checkDecision(entry *group.Entry, was *group.EntryState, a api.GroupAct) error {
	if !gw.proc.Config.Replication {
		return api.Advise(fmt.Errorf("%w: replication is off", api.ErrConflict), "start with --replication on")
	}

	if g := was.Group; g != nil {
		if err := checkNotReturning(g); err != nil {
			return err
		}
		return g.CheckDecision(a)
	}

	if was.Err == nil || entry.Unreadable || a.Act != api.ActRestore {
		_, err := entry.Serving()
		return cmp.Or(err, api.ErrUnavailable)
	}

	return nil
}

// cancellationGrace is how long a gateway may take to learn that a failback was canceled at a node.
const cancellationGrace = 3 * time.Second

// checkNotReturning refuses a decision about attached volumes that weir failback is bringing to
// this gateway.
func checkNotReturning(g *group.Group) error {
	for began := time.Now(); ; time.Sleep(daemon.StartPoll) {
		op, returning := g.Gate.InProgress(gate.MachineFailback)
		if !returning || g.Protector() != nil {
			return nil
		}
		if time.Since(began) > cancellationGrace {
			text, advice := op.Describe(g.Name)
			return api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, text), "%s", advice)
		}
	}
}

// recordDecision is the point of no return. It also reserves the names of the volumes that a
// restore will bring.
func (gw *Gateway) recordDecision(entry *group.Entry, was *group.EntryState, a api.GroupAct, from ident.GroupID) error {
	defer gw.groups.BeginChange()()
	if entry.Current() != was {
		return fmt.Errorf("%w: group %s has just been reopened", api.ErrConflict, entry.Name)
	}

	coming, err := gw.incomingVolumes(entry.Home, from)
	if err != nil {
		return err
	}

	ownHead := restoregroup.OwnHead(entry.Home, from)
	err = entry.Record.Change(func(f *group.Record) {
		f.Decide(group.Act(a.Act), from, a.Disks)
		f.Holder, f.Force = ident.UUID{}, a.Force
		if !ownHead.IsZero() {
			f.LossAccepted = ownHead
		}
		f.TrustDisks, f.Filled, f.Volumes = a.TrustDisks, "", slices.Concat(f.Volumes, coming)
		if g := was.Group; g != nil && a.Act != api.ActTakeover && errors.Is(g.Diverged.Get(), rpc.ErrForeign) {
			f.Cluster = ident.ClusterID{}
		}
	})
	if err != nil {
		return err
	}

	entry.Home.Event("warning", "group.decided", fmt.Sprintf("an operator decided to %s group %s; it is reopened for that", a.Act, entry.Name))
	gw.reopenLocked(entry, was)
	return nil
}

// CheckRestorable refuses to restore a cluster's group into home if this gateway already has that
// group under another name, or if another group here has a volume with the same name.
func (gw *Gateway) CheckRestorable(ctx context.Context, home *group.Home, from ident.GroupID) error {
	if _, err := gw.cluster.RefreshGroup(ctx, from); err != nil {
		return err
	}
	_, err := gw.incomingVolumes(home, from)
	return err
}

// NamesInUse implements group.Owner. It reads the records, so it includes groups that are closed.
func (gw *Gateway) NamesInUse(except *group.Home) (names []string) {
	for _, entry := range gw.groups.All() {
		if group.Namesakes(entry.Name, except.Name) {
			continue
		}
		for _, v := range entry.Record.Get().Volumes {
			if entry.Home != except && !v.Gone && !except.Has(v.Name) { // a volume that was moving can be in two records
				names = append(names, v.Name)
			}
		}
	}
	return names
}

// incomingVolumes makes the checks of CheckRestorable on the cached status, and returns the volumes
// that are new to home. from may be zero.
func (gw *Gateway) incomingVolumes(home *group.Home, from ident.GroupID) (volumes []group.RecordedVolume, err error) {
	for _, entry := range gw.groups.All() {
		if entry.Home != home && !from.IsZero() && (entry.Current().ID == from || entry.Record.Get().From == from) {
			return nil, api.Advise(fmt.Errorf("%w: this gateway already has that group, as %s", api.ErrConflict, entry.Name), "decide about %s", entry.Name)
		}
	}

	seen, _, _ := gw.cluster.LatestOf(from)
	for _, v := range seen.GetVolumes() {
		if home.Has(v.GetName()) || v.GetPartial() {
			continue
		}

		if g, _, _ := gw.groups.LookUp(describe.UUID(v.GetVolume())); g != nil && g.Home != home {
			return nil, api.Advise(fmt.Errorf("%w: volume %s was moving between %s and group %s, and both have it", api.ErrConflict, v.GetName(), describe.GroupName(seen), g.Name),
				"the group that it moved to has the newer content: restore the other one first and delete the volume there, or use another gateway")
		}

		if err := gw.groups.CheckNameFree(v.GetName(), home); err != nil {
			return nil, api.Advise(fmt.Errorf("%s brings a volume %s: %w", describe.GroupName(seen), v.GetName(), err),
				"volume names must be unique on a gateway: restore or delete that group first, or use another gateway")
		}

		id, err := rpc.ToUUID(v.GetVolume())
		if err != nil {
			return nil, err
		}

		volumes = append(volumes, group.RecordedVolume{ID: id, Name: v.GetName()})
	}

	return volumes, nil
}

// checkSameHistory refuses a takeover if another gateway has committed points to the group. The
// cluster would refuse it too, but only after the group has been reopened and has accepted writes.
// While the cluster is unreachable, the decision is accepted.
func (gw *Gateway) checkSameHistory(ctx context.Context, g *group.Group) error {
	if gw.cluster.Outage() != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	h, err := g.Remote.Head(ctx, g.Path.ID())
	ledger := g.Path.Ledger()
	if err != nil || h.Point == ledger.Committed || h.Point.Behind(ledger.Committed) || ledger.Sent != nil && h.Point == *ledger.Sent {
		return nil
	}

	return api.WithAdvice(fmt.Errorf("%w: group %s was not taken over, because the cluster has points that are not in this gateway's history", api.ErrConflict, g.Name),
		api.Step("bring the group back with", "weir failback "+shell.Word(g.Name)),
		api.Step("or continue from the cluster's newest point with", "weir group restore"+api.GroupArgument(g.Name)),
		api.Step("or replace it by this gateway's content with", "weir group overwrite"+api.GroupArgument(g.Name)))
}

// checkNotSmaller refuses an overwrite if a volume has grown in the cluster. While the cluster is
// unreachable, the decision is accepted, and the shipper checks it later.
func (gw *Gateway) checkNotSmaller(ctx context.Context, g *group.Group) error {
	if gw.cluster.Outage() != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	h, _ := g.Remote.Head(ctx, g.Path.ID()) // it has no volumes after an error
	if err := replicate.CheckNotShrunk(g.Path, h.Volumes); err != nil {
		return api.WithAdvice(fmt.Errorf("%w: group %s was not overwritten: %v", api.ErrConflict, g.Name, err),
			api.Step("restore the group, which keeps this gateway's content as a branch; "+
				"then revert to an earlier point, or copy the data from the branch", "weir group restore"+api.GroupArgument(g.Name)))
	}

	return nil
}

// checkImages refuses disks that do not fit the volumes of the cluster's group. The checks are
// repeated when the group is taken, which also covers a group whose volumes the cluster hides from
// this gateway.
func (gw *Gateway) checkImages(ctx context.Context, from ident.GroupID, images []chain.Image, a api.GroupAct) error {
	seen, _, _ := gw.cluster.LatestOf(from)
	if len(images) == 0 || len(seen.GetVolumes()) == 0 {
		return nil
	}

	seen = describe.AtReadablePoint(seen)
	head, err := replicate.RetainedPointOf(&rpc.PointInfo{Point: seen.GetHead(), Volumes: seen.GetVolumes()})
	if err != nil {
		return err
	}

	if err = chain.MatchImages(head.Volumes, images); err == nil && !a.TrustDisks {
		ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
		defer cancel()
		if err = replicate.CheckSwapped(ctx, replicate.NewRemote(gw.cluster.Conn), head.Point, head.Volumes, images, a.Disks); !errors.Is(err, intercept.ErrImage) {
			return nil
		}
	}

	if err != nil {
		return fmt.Errorf("%w: nothing was restored: %w", api.ErrConflict, err)
	}
	return nil
}

// inspectDisks checks and describes the disks of a restore. g is the group that it replaces, or nil
// if that is not open.
func (gw *Gateway) inspectDisks(disks map[string]string, g *group.Group, trusted bool) ([]chain.Image, error) {
	for volume, path := range disks {
		if path == "" {
			return nil, fmt.Errorf("%w: volume %s has no disk", api.ErrInvalid, volume)
		}
		if err := gw.proc.CheckImage(path); err != nil {
			return nil, err
		}
	}

	var own []*intercept.Volume
	if g != nil {
		own = g.Path.Volumes()
	}

	images, err := restoregroup.InspectImages(disks, own, trusted)
	switch {
	case errors.Is(err, intercept.ErrInUse):
		return nil, api.WithAdvice(fmt.Errorf("%w: %w", api.ErrConflict, err),
			api.Step("shut down whatever uses it; if that is the clone of an instant cutover, run on the node that serves it", "weir clone delete CLONE"))
	case err != nil:
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	return images, nil
}
