package failbackservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// homeVolumes implements failback.Images for a group of attached volumes.
type homeVolumes struct{ Components }

// find returns the local group that a permit overwrites, and the ID of the cluster's group. They
// differ at a replacement gateway.
func (s homeVolumes) find(p failback.Permit) (*group.Group, ident.GroupID, error) {
	from, err := groupID(p.Group)
	if err != nil {
		return nil, from, err
	}
	g, err := s.Groups.Find(p.Machine)
	if err == nil && g.Shipper == nil {
		err = g.CheckReplicating()
	}
	return g, from, err
}

func (c Components) head(ctx context.Context, id ident.GroupID) (replicate.Head, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	h, err := replicate.NewRemote(c.Cluster.Conn).Head(ctx, id)
	return h, apierr.FromCluster(err)
}

// propose chooses the local group of an order, checks it, and describes what happens to it.
func (s homeVolumes) propose(ctx context.Context, o failback.Order) (proposal, error) {
	p := proposal{order: o, Group: o.Group}
	entry := cmp.Or(s.Groups.Named(o.Group), s.Groups.Named(o.GroupName))
	if entry == nil {
		p.Effect = "Group " + o.GroupName + " is created on this gateway, and all of its data is fetched."
		return p, nil
	}

	p.order.GroupName = entry.Name
	g, from, err := s.find(failback.Permit{Group: o.Group, Machine: entry.Name})
	if err != nil {
		return p, err
	}

	h, err := s.check(ctx, g, from)
	if err != nil {
		return p, err
	}

	p.Effect = volumeEffects(g, h)
	connected := slices.DeleteFunc(g.Hosts(), func(h api.AttachedHost) bool { return h.Session == "" })
	if len(connected) > 0 {
		p.warning = "The failback waits until the outdated volumes are unmounted and detached: " + api.DescribeHosts(connected) + "."
	}
	return p, nil
}

// check returns the cluster's newest point, unless g cannot be replaced by it.
func (s homeVolumes) check(ctx context.Context, g *group.Group, from ident.GroupID) (replicate.Head, error) {
	h, err := s.head(ctx, from)
	switch {
	case err != nil:
		return h, err
	case g.Path.ID() == from:
		if awaitReadOnly(ctx, g) != nil {
			return h, fmt.Errorf("%w: group %s still accepts writes at this gateway", api.ErrUnavailable, g.Name)
		}
	case len(g.Path.Volumes()) > 0 && !errors.Is(g.Diverged.Get(), rpc.ErrOtherGroup):
		return h, api.Advise(fmt.Errorf("%w: this gateway has another group with the name %s", api.ErrConflict, g.Name),
			"delete its volumes or move them to another group, or choose another gateway with --to")
	}

	if op, moving := g.Gate.InProgress(gate.Cutover, gate.StoppedCutover); moving {
		text, advice := op.Describe(g.Name)
		return h, api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, text), "%s", advice)
	}

	return h, daemon.Together(
		func() error { return g.Shared.Owner.CheckRestorable(ctx, g.Home, from) },
		func() error { return restoregroup.CheckFits(ctx, g, h) })
}

// awaitReadOnly gives a gateway that has just started or reconnected the time to learn that it has
// lost a group.
func awaitReadOnly(ctx context.Context, g *group.Group) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	for g.Diverged.Get() == nil {
		if err := backoff.Sleep(ctx, daemon.StartPoll); err != nil {
			return err
		}
	}
	return nil
}

func volumeEffects(g *group.Group, h replicate.Head) string {
	const savedVMs = "VMs that were saved or hibernated with its volumes must not be resumed." // they have logged out
	if !restoregroup.WritesInPlace(g, h.Point.Group) {
		return "Group " + g.Name + " is replaced, and all of its data is fetched. " + savedVMs +
			" Its present volumes, if it has any, are kept as a branch."
	}

	effects := []string{"Group " + g.Name + " gets the content that it has at the standby site.", savedVMs}
	var names []string
	for _, v := range h.Volumes {
		names = append(names, v.Name)
	}

	for _, v := range g.Path.Volumes() {
		i := slices.IndexFunc(h.Volumes, func(x chain.VolumeState) bool { return x.Volume == v.ID() })
		returns := i >= 0 && !h.Volumes[i].Partial
		switch {
		case !returns && restoregroup.Stays(g, h.Point.Group, v):
			effects = append(effects, "Volume "+v.Name()+" keeps its content, and its first sync starts again.")
			if name := intercept.StayingName(v, names); i < 0 && name != v.Name() {
				effects = append(effects, "It is renamed to "+name+", because the standby site has created another volume "+v.Name()+".")
			}
		case !returns:
			effects = append(effects, "Volume "+v.Name()+" is deleted, because the standby site does not have it.")
		case v.Image() != "":
			effects = append(effects, "Volume "+v.Name()+" is overwritten in its adopted disk "+v.Image()+".")
		default:
			effects = append(effects, "Volume "+v.Name()+" is overwritten.")
		}
	}

	for _, v := range h.Volumes {
		if group.VolumeIn(g.Path, v.Volume.String()) == nil && !ident.IsIncoming(v.Name) {
			effects = append(effects, "Volume "+v.Name+" is created.")
		}
	}

	return strings.Join(append(effects, "Unsent writes are first saved in "+restoregroup.UnsentDir(g.Proc)+"."), " ")
}

func (s homeVolumes) Save(ctx context.Context, p failback.Permit, snapshot string, _ func(api.Progress)) (api.UnsentWrites, error) {
	if s.Groups.Named(p.Machine) == nil {
		if _, err := s.Gateway.CreateGroup(ctx, api.GroupCreate{Name: p.Machine}); err != nil {
			return api.UnsentWrites{}, err
		}
	}

	g, from, err := s.find(p)
	if err == nil {
		_, err = s.check(ctx, g, from)
	}
	if err != nil {
		return api.UnsentWrites{}, err
	}
	return restoregroup.FollowerOf(g).SaveUnsent(ctx, from, snapshot)
}

func (s homeVolumes) Sync(ctx context.Context, p failback.Permit, last api.Point, report func(api.Progress)) error {
	g, from, err := s.find(p)
	if err != nil {
		return err
	}

	h, err := s.head(ctx, from)
	if err != nil {
		return err
	}

	follower := restoregroup.FollowerOf(g)

	if last != (api.Point{}) {
		if !h.HandedOver() || uint64(h.Point.End) != last.End {
			return errNotHandedOver(p)
		}
		if err := keepHostsOut(ctx, g); err != nil { // the gateway may have restarted since Preflight
			return err
		}
	}

	_, err = follower.Advance(ctx, h, report)
	return err
}

func errNotHandedOver(p failback.Permit) error {
	return api.Advise(fmt.Errorf("%w: group %s was taken over or failed over after its handover", api.ErrConflict, p.Machine),
		"%s", api.Step("cancel the failback, and start it again", p.Scope().Command()+" --cancel"))
}

// Recheck compares nothing, because the gateway has exclusive use of its files and devices.
func (homeVolumes) Recheck(context.Context, failback.Permit, func(api.Progress)) error { return nil }

func (s homeVolumes) Preflight(ctx context.Context, p failback.Permit) error {
	g, from, err := s.find(p)
	if err == nil {
		_, err = s.check(ctx, g, from)
	}
	if err != nil {
		return err
	}
	return keepHostsOut(ctx, g)
}

func keepHostsOut(ctx context.Context, g *group.Group) error {
	err := restoregroup.FollowerOf(g).KeepHostsOut(ctx)
	if errors.Is(err, api.ErrConflict) {
		return failback.WaitForHosts(err)
	}
	return err
}

// Retract counts the group as running once this gateway has taken it, because the standby site
// cannot simply resume then.
func (s homeVolumes) Retract(ctx context.Context, p failback.Permit) (running bool, _ error) {
	from, err := groupID(p.Group)
	if err != nil {
		return false, err
	}
	h, err := s.head(ctx, from)
	return h.Name == s.Proc.CertName, err
}

func (s homeVolumes) Release(ctx context.Context, p failback.Permit, _ bool) error {
	g, from, err := s.find(p)
	if err != nil {
		return err
	}

	if g.Path.ID() != from || g.Diverged.Get() != nil {
		h, err := s.head(ctx, from)
		if err != nil {
			return err
		}
		if !h.HandedOver() && h.Gateway != g.Shared.GatewayID {
			return errNotHandedOver(p)
		}
		if err := restoregroup.FollowerOf(g).Take(ctx, from, h.Gateway, func(api.Progress) {}); err != nil {
			return err
		}
	}

	if g, err = s.awaitDecided(ctx, p.Machine); err != nil {
		return err
	}
	return g.CheckWritable()
}

// awaitDecided returns a group once it is open, and has carried out any decision.
func (c Components) awaitDecided(ctx context.Context, name string) (*group.Group, error) {
	for {
		entry := c.Groups.Named(name)
		if entry == nil {
			return nil, fmt.Errorf("%w: this gateway does not have group %s", api.ErrNotFound, name)
		}
		decided := entry.Record.Get().Act == group.ActNone
		if st := entry.Current(); st.Err != nil || (decided && st.Group != nil) {
			return entry.Serving()
		}
		if err := backoff.Sleep(ctx, daemon.StartPoll); err != nil {
			return nil, err
		}
	}
}

func (s homeVolumes) Adopt(ctx context.Context, p failback.Permit, _ func(api.Progress)) error {
	g, _, err := s.find(p)
	if err == nil {
		_, err = g.SealAndCommit(ctx)
	}
	return err
}

func (s homeVolumes) Unpin(p failback.Permit) {
	if g, _, err := s.find(p); err == nil {
		restoregroup.FollowerOf(g).Pause()
	}
}

func (s homeVolumes) fetched(_ context.Context, p failback.Permit) (bool, error) {
	entry := s.Groups.Named(p.Machine)
	if entry == nil || entry.Record.Get().Failback != nil {
		return false, nil
	}
	if restoregroup.Overwritten(entry.Home) {
		return true, nil
	}
	return daemon.Exists(entry.Home.RestoringDir())
}

func (s homeVolumes) reclaimEffect(ctx context.Context, p failback.Permit, kind string) (string, error) {
	g, _, err := s.find(p)
	if err != nil {
		return "", err
	}

	kept := g.Record.Get().KeptPoint().Point
	switch fetched, err := s.fetched(ctx, p); {
	case !fetched:
		return "Group " + g.Name + " keeps its volumes as they are.", err
	case kind == api.ReclaimUndo:
		return "Group " + g.Name + " gets the volumes that it had before the failback. They lack all that was written at the standby site.", nil
	case kept.IsZero():
		return "", api.Advise(fmt.Errorf("%w: group %s was left unchanged, because it has no complete recovery point", api.ErrConflict, g.Name),
			"%s", api.Step("run instead", api.FailbackScope{Machine: g.Name}.Command()+" --undo"))
	}

	return fmt.Sprintf("Group %s gets its recovery point %d. That lacks its later writes, and any unsent writes from before the failover. "+
		"The access rules and secrets from before the failover apply, and newer volumes are closed until you set their rules. "+
		"You cannot use --undo afterwards.", g.Name, kept.End), nil
}

func (s homeVolumes) reclaim(ctx context.Context, p failback.Permit, kind string, _ bool) error {
	g, _, err := s.find(p)
	if err != nil {
		return err
	}
	if kind == api.ReclaimUndo || !restoregroup.Overwritten(g.Home) {
		return restoregroup.FollowerOf(g).Undo(ctx)
	}
	if err := restoregroup.FollowerOf(g).Release(ctx); err != nil {
		return err
	}

	_, err = s.awaitDecided(ctx, p.Machine)
	return err
}

func (homeVolumes) nextAfterReclaim(_ context.Context, p failback.Permit, online bool) string {
	if online {
		p.Plan = "" // --lost needs the name of the group
		return readOnlyAdvice("group "+p.Machine+" stays", p.Scope().Command())
	}
	return api.Step("make sure that no host uses group "+p.Machine+" at the standby site, and make it writable here",
		"weir group takeover "+shell.Word(p.Machine))
}

// readOnlyAdvice says how volumes return after a reclaim. subject includes its verb, and command is
// that of their failback.
func readOnlyAdvice(subject, command string) string {
	return api.Steps(
		api.Step(subject+" read-only on this gateway; to fail back later, run on a provider node and then here", command),
		api.Step("if the serving gateway is lost, run here instead", command+" --lost"))
}
