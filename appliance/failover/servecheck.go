package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// check decides which gateway serves the group, and on which disks. It changes nothing.
func (v *serving) check(ctx context.Context) error {
	g := v.group
	v.result.Home = describe.HomeName(g)
	if g.GetMachine().GetKind() != "" {
		return api.Advise(fmt.Errorf("%w: %s is a protected machine, and no host attaches its volumes", api.ErrConflict, v.plan.Machine),
			"fail it over without --serve")
	}

	if live := g.GetMachine().GetLive(); v.staysServed() {
		v.stage = stageServed
		v.result.Gateway = live.GetGateway()
		v.result.Copied = !handedOut(live)
		v.describeEarlierFailover(live)
		return nil
	}

	if err := v.checkVolumes(); err != nil {
		return err
	}

	if v.plan.State == api.FailoverMoved && v.point == nil {
		v.stage = stageMoved
		if err := v.coordinator.checkIdle(v.failover); err != nil {
			return err
		}
		if err := v.findMovedDisks(); err != nil {
			return err
		}
		if err := v.checkUnused(v.disks); err != nil {
			return err
		}
		return v.chooseGateway(ctx, nil)
	}

	dryRun := v.request.FailoverGroupsRequest
	dryRun.DryRun = true
	noDisks := v.coordinator.check(ctx, batch{v.failover}, dryRun)
	if noDisks != nil && (!v.mayCopy() || errors.Is(noDisks, api.ErrUnavailable)) {
		return noDisks
	}

	v.disks = v.plannedDisks()
	if v.plan.State == api.FailoverDone && v.plan.Clone == nil {
		if err := v.checkUnused(v.disks); err != nil {
			return err
		}
	}
	if err := v.chooseGateway(ctx, noDisks); err != nil {
		return err
	}
	if v.result.Copied {
		v.in.Without = volumeNames(g)
	}

	v.planned = nil // the check of the whole batch plans the clone again
	return v.load(v.site)
}

// describeEarlierFailover replaces the plan of another failover by the result of the one that has
// led to live.
func (v *serving) describeEarlierFailover(live *rpc.MachinePlace) {
	v.plan.State = api.FailoverDone
	v.plan.Point = describe.Place(live).Point
	v.plan.Disks = []api.Disk{}
	v.plan.Loss = api.Loss{}
	if rec, err := readRecord[recordedLoss](v.site.recordDir(v.group), lossFile); err == nil && rec.Term == live.GetTerm() {
		v.plan.Loss = rec.Loss
	}
}

// staysServed reports whether the group is already served as the request wants it. Another failover
// would lose unsent writes, so an unreachable gateway of this site is replaced only if the request
// names another one.
func (v *serving) staysServed() bool {
	live := v.group.GetMachine().GetLive()
	otherPoint := v.point != nil && describePoint(v.point).End != live.GetPoint().GetEnd()
	otherGateway := v.request.Gateway != "" && v.request.Gateway != live.GetGateway()
	siteLost := live.GetNode() != v.site.node && !slices.Contains(v.site.gateways, live.GetGateway()) && !v.plan.NeedsForce()
	return describe.Served(v.group) && !otherPoint && !otherGateway && !siteLost
}

// checkVolumes refuses a group that no gateway could take. A gateway continues from the volumes of
// the newest point.
func (v *serving) checkVolumes() error {
	refuse := func(format string, args ...any) error {
		return api.WithAdvice(fmt.Errorf("%w: group %s cannot be served, because %s", api.ErrConflict, v.plan.Name, fmt.Sprintf(format, args...)),
			api.Step("fail it over without --serve, and give each disk to a gateway as a new volume. "+
				"It then has another target name and no access rules, and cannot be failed back", "weir volume create NAME --adopt PATH"))
	}

	if len(v.group.GetVolumes()) == 0 && len(v.partial) > 0 {
		return fmt.Errorf("%w: group %s cannot be served, because none of its volumes has finished its first sync", api.ErrConflict, v.plan.Name)
	}
	if len(v.group.GetVolumes()) == 0 {
		return refuse("all its volumes have been deleted")
	}

	for _, now := range v.group.GetVolumes() {
		for _, then := range v.point.GetVolumes() {
			same := volumeID(then).SameLineage(volumeID(now)) && then.GetSize() <= now.GetSize()
			if then.GetName() == now.GetName() && !same {
				return refuse("volume %s has been replaced by another one since that point", now.GetName())
			}
		}
	}

	return nil
}

func volumeID(v *rpc.VolumeState) ident.VolumeID {
	id, _ := rpc.ToUUID(v.GetVolume()) // the cluster's IDs are valid
	return ident.VolumeID{UUID: id}
}

func volumeNames(g *rpc.GroupStatus) (names []string) {
	for _, v := range g.GetVolumes() {
		names = append(names, v.GetName())
	}
	return names
}

// checkUnused refuses disks that were handed out, and that another program uses. The gateway checks
// that too, but only when it has been given the group.
func (v *serving) checkUnused(disks []*rpc.MachineDisk) error {
	if v.assigned() != "" { // that gateway may have opened them
		return nil
	}

	for _, d := range disks {
		if d.GetNode() != v.site.node {
			continue
		}
		if err := checkFree(d.GetPath(), v.cutoverClone != ""); err != nil {
			return api.Advise(fmt.Errorf("%w: the disk of volume %s is in use: %w", api.ErrConflict, d.GetVolume(), err),
				"shut down the machine or the program that uses it, and repeat the command; the volume keeps its writes")
		}
	}

	return nil
}

func (v *serving) plannedDisks() []*rpc.MachineDisk {
	return v.site.placeOf(v.plan, v.onlyClone, 0, nil).GetDisks()
}

// mayCopy reports whether a copy of the newest point is as good as the disks. Disks that were
// handed out may have newer data.
func (v *serving) mayCopy() bool {
	if v.stage == stageMoved {
		return v.request.unwritten || v.movedUnwritten()
	}

	written := describe.HasLeft(v.group) && handedOut(v.group.GetMachine().GetLive())
	return v.request.unwritten || (v.point == nil && len(v.in.Disks) == 0 && !written)
}

// candidates returns the gateways that may serve the group. One that was chosen earlier may have
// begun to take it.
func (v *serving) candidates() []string {
	if chosen := cmp.Or(v.request.Gateway, v.assigned()); chosen != "" {
		return []string{chosen}
	}
	return slices.DeleteFunc(slices.Clone(v.site.gateways), func(name string) bool { return name == describe.HomeGateway(v.group) })
}

// assigned returns the gateway that an interrupted attempt at this node has chosen, or "".
func (v *serving) assigned() string {
	if live := v.group.GetMachine().GetLive(); describe.HasLeft(v.group) && live.GetNode() == v.site.node {
		return live.GetGateway()
	}
	return ""
}

// chooseGateway prefers a gateway that can use the disks to one that has to copy the group. noDisks
// is why there are none, or nil.
func (v *serving) chooseGateway(ctx context.Context, noDisks error) error {
	in := serveorder.Request{Action: serveorder.Check, Group: v.id, Volumes: volumeNames(v.group)}
	for _, volume := range v.group.GetVolumes() {
		in.VolumeIDs = append(in.VolumeIDs, volumeID(volume).UUID)
	}

	if v.assigned() != "" && !handedOut(v.group.GetMachine().GetLive()) && v.mayCopy() {
		noDisks = errors.New("the failover has released no disks")
	}
	if noDisks == nil {
		in.Disks, noDisks = v.provenDisks()
	}

	var refusal error
	for _, gateway := range v.candidates() {
		offer, err := v.askForOffer(ctx, gateway, in, noDisks)
		switch {
		case errors.Is(err, api.ErrUnavailable):
			return err
		case err != nil:
			refusal = cmp.Or(refusal, v.refusedBy(gateway, err))
		case !offer.Copied:
			v.result = offer
			return nil
		case v.result.Gateway == "":
			v.result = offer
		}
	}

	if v.result.Gateway != "" {
		return nil
	}

	return cmp.Or(refusal, api.WithAdvice(fmt.Errorf("%w: the site of node %s has no gateway that could serve group %s", api.ErrConflict, v.site.node, v.plan.Name),
		api.Step("run a gateway there, and put it into that site with", "weir cluster site standby GATEWAY --node "+shell.Word(v.site.node))))
}

func (v *serving) refusedBy(gateway string, cause error) error {
	return fmt.Errorf("%w: gateway %s cannot serve group %s: %w", api.ErrConflict, gateway, v.result.Home, cause)
}

// askForOffer returns how a gateway would serve the group.
func (v *serving) askForOffer(ctx context.Context, gateway string, in serveorder.Request, noDisks error) (api.Served, error) {
	offer := api.Served{Gateway: gateway, Home: v.result.Home}
	if gateway == describe.HomeGateway(v.group) {
		return offer, api.Advise(errors.New("it is the group's home"), "name a gateway of the standby site")
	}
	if describe.GatewayGone(v.site.all, gateway) {
		return offer, api.Advise(errors.New("it is stopped or unreachable"), "start it")
	}

	if _, silent := v.silent.Load(gateway); silent { // the batch waits for it only once
		return offer, errNoReply
	}

	v.report(api.Progress{What: "asking gateway " + gateway})
	reply, err := v.cluster.Ask(ctx, gateway, in)
	if errors.Is(err, errNoReply) {
		v.silent.Store(gateway, true)
	}
	if err != nil {
		return offer, err
	}

	v.capacity[gateway] = reply.Capacity
	for _, volume := range v.group.GetVolumes() {
		if !v.coordinator.rules.AttachableAt(v.id.UUID, volumeID(volume).UUID, reply.Addresses) {
			return offer, api.Advise(fmt.Errorf("the access rules of volume %s admit none of its protocols", volume.GetName()),
				"give it the setting iscsi, or nbd with nbd_tls, as the home gateway has")
		}
	}

	if len(reply.Addresses.OpenToOthers()) == 0 && !reply.Addresses.NBDCertified {
		offer.Warnings = append(offer.Warnings, "Gateway "+gateway+" accepts only hosts on its own computer. For others, change its setting iscsi.")
	}

	why := reply.NoDisks
	if noDisks != nil {
		p := api.ProblemOf(noDisks)
		why = p.Cause()
	}

	if why == "" {
		return offer, nil
	}
	if !v.mayCopy() {
		return offer, api.Advise(errors.New(why), "use a single gateway on the computer of node %s that may write to the disks", v.site.node)
	}

	offer.Copied = true
	offer.Warnings = append(offer.Warnings, fmt.Sprintf("Gateway %s needs its own copy of %s, because %s.", gateway, offer.Home, why))
	if gateway == v.assigned() { // a part of the copy may already use the space
		return offer, nil
	}
	return offer, v.checkCopyFits(ctx, reply.Available)
}

// provenDisks returns the disks in the form of an order.
func (v *serving) provenDisks() (disks []serveorder.Disk, _ error) {
	for _, d := range v.disks {
		if d.GetNode() != v.site.node || d.GetKind() == "nbd" {
			return nil, fmt.Errorf("the disk of volume %s is not a file or device of node %s", d.GetVolume(), v.site.node)
		}
		disk, err := serveorder.NewDisk(v.id, d.GetVolume(), d.GetPath())
		if err != nil {
			return nil, err
		}
		disks = append(disks, disk)
	}
	return disks, nil
}

func (v *serving) checkCopyFits(ctx context.Context, available int64) error {
	var sizes, need int64
	for _, volume := range v.group.GetVolumes() {
		sizes += volume.GetSize()
	}

	if sizes <= available { // counting the data takes longer
		return nil
	}

	point, err := v.clonePoint(ctx)
	if err != nil {
		return err
	}

	for _, name := range volumeNames(v.group) {
		data, err := v.cluster.DataBytes(ctx, point, name)
		if err != nil {
			return err
		}
		need += data
	}

	if need > available {
		return fmt.Errorf("it cannot use standby disks, and its data directory has %s free for a copy of %s",
			humanize.IBytes(uint64(max(available, 0))), humanize.IBytes(uint64(need)))
	}

	return nil
}

// checkNames refuses groups that would bring the same volume name to one gateway.
func checkNames(all []*serving) error {
	type export struct{ gateway, volume string }
	groups := map[export]string{}
	for _, v := range all {
		for _, name := range volumeNames(v.group) {
			key := export{v.result.Gateway, name}
			if other := groups[key]; other != "" {
				return v.refusedBy(key.gateway, api.Advise(fmt.Errorf("group %s also has a volume %s", other, name),
					"volume names must be unique on a gateway, so serve one group elsewhere with --gateway"))
			}
			groups[key] = v.result.Home
		}
	}

	return nil
}

// checkCapacity refuses groups that a gateway could take one by one, but not together. Some of them
// would otherwise be closed at both sites.
func checkCapacity(all []*serving) error {
	taken := map[string]int{}
	for _, v := range all {
		gateway := v.result.Gateway
		capacity := v.capacity[gateway]
		if capacity == 0 {
			continue
		}

		taken[gateway]++
		if taken[gateway] > capacity {
			return v.refusedBy(gateway, api.Advise(fmt.Errorf("it can take only %s", english.Plural(capacity, "more group", "")),
				"free space in its data directory, delete groups that it does not need, or select fewer groups"))
		}
	}

	return nil
}
