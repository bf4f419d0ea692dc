package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// fenceTerm returns the term that identifies this node's records of the group's failover, or 0 if
// the group has yet to be fenced. A machine that is protected again at this node's site has still
// been failed over, unless this node has new standby disks for it. Any other node can fail it over
// once more, and every node a group whose disks have become a gateway's volumes.
func (s standbySite) fenceTerm(g *rpc.GroupStatus) uint64 {
	if describe.Served(g) {
		return 0
	}
	if describe.Adopted(g) && (s.again || g.GetMachine().GetLive().GetNode() != s.node || s.hasStandby(g)) {
		return 0
	}
	return describe.FailoverTerm(g)
}

func (s standbySite) hasStandby(g *rpc.GroupStatus) bool {
	id := describe.UUID(g.GetGroup())
	// A failover to a chosen point leaves the earlier standby disks attached.
	return !g.GetMachine().GetLive().GetPoint().GetChosen() && slices.ContainsFunc(s.disks, func(d api.Disk) bool { return d.GroupID == id && d.Node == s.node })
}

// handedOut reports whether a machine may have been started at a place. A place gets its disks
// before they are released.
func handedOut(p *rpc.MachinePlace) bool { return len(p.GetDisks()) > 0 }

// elsewhere reports whether another node has handed out disks for the machine of a group that is
// failed over.
func (s standbySite) elsewhere(g *rpc.GroupStatus) bool {
	live := g.GetMachine().GetLive()
	return describe.FailedOver(g) && handedOut(live) && live.GetNode() != s.node
}

// checkOneCopy refuses a failover that would give the machine a second set of disks, while it may
// be running on the first.
func (f *failover) checkOneCopy() error {
	live := f.group.GetMachine().GetLive()
	switch {
	case f.in.Force, describe.Served(f.group):
		return nil
	case f.site.elsewhere(f.group):
		return f.secondCopy(live)
	case live.GetNode() == f.site.node && (describe.Adopted(f.group) || f.planned != nil && f.planned.Chosen) && f.site.inUse(live),
		live.GetNode() != f.site.node && live.GetRunning() && describe.Adopted(f.group):
		return api.Advise(fmt.Errorf("%w: the machine of group %s is running at %s", api.ErrConflict, f.plan.Name, describe.Place(live).Text()),
			"shut it down before you fail it over again; if that host is lost, add --force")
	}

	return nil
}

func (f *failover) secondCopy(live *rpc.MachinePlace) error {
	return api.Advise(fmt.Errorf("%w: group %s was already failed over to point %d at %s, and other disks would lack what its machine has written there",
		api.ErrConflict, f.plan.Name, live.GetPoint().GetEnd(), describe.Place(live).Text()),
		"%s", api.Steps(api.Step("keep the machine on those disks; to list them", "weir machine show "+shell.Word(f.plan.Machine)),
			"if they are lost, make sure that the machine is off, and add --force"))
}

// recordPlace makes the disks of the plan the machine's live place in the cluster. Of two nodes
// that fail a group over at the same time, only one gets past this step. It does not refresh the
// plan, which would silently drop a disk that has become unusable.
func (f *failover) recordPlace(ctx context.Context) error {
	term := f.site.fenceTerm(f.group)
	if term == 0 {
		return f.takenError()
	}

	stored, err := f.cluster.ChangeMachine(ctx, f.id, func(m *rpc.MachineRecord) error {
		live := m.GetLive()
		switch {
		case live.GetTerm() != f.group.GetMachine().GetLive().GetTerm() && live.GetTerm() != term:
			return f.takenError()
		case handedOut(live) && live.GetNode() != f.site.node && !f.in.Force:
			return f.secondCopy(live)
		}
		m.Live = f.site.placeOf(f.plan, f.onlyClone, term, live)
		return nil
	})
	if errors.Is(err, rpc.ErrTooOld) { // the watcher records the place after the upgrade
		return nil
	}

	f.recorded = stored.GetVersion()
	return err
}

// awaitRecord refreshes the state until it has the result of recordPlace. The node that answers may
// be behind.
func (f *failover) awaitRecord(ctx context.Context) error {
	return f.until(ctx, func() (bool, error) { return f.group.GetMachine().GetVersion() >= f.recorded, nil })
}

func (f *failover) takenError() error {
	return fmt.Errorf("%w: gateway %s has taken the group in the meantime", api.ErrConflict, f.plan.Gateway)
}

// placeOf returns the live place of a machine that starts as plan says. It updates was, if that
// describes the same copy.
func (s standbySite) placeOf(plan api.Failover, chosen bool, term uint64, was *rpc.MachinePlace) *rpc.MachinePlace {
	var disks []*rpc.MachineDisk
	var clone string
	for _, d := range plan.Disks {
		disks = append(disks, &rpc.MachineDisk{Volume: d.Volume, Kind: d.Kind, Path: d.Place, Node: d.Node})
	}

	if plan.Clone != nil {
		clone = plan.Clone.Name
		for _, v := range plan.Clone.Volumes {
			disks = append(disks, &rpc.MachineDisk{
				Volume: v.Volume,
				Kind:   kindOf(v.Place),
				Path:   v.Place,
				Node:   s.node,
			})
		}
	}

	place := was
	if was.GetNode() != s.node || handedOut(was) && !shareDisk(was.GetDisks(), disks) {
		place = &rpc.MachinePlace{Node: s.node, Term: term, Since: max(s.now.UnixNano(), was.GetSince()+1)}
	}

	p := plan.Point
	place.Disks, place.Clone = disks, clone

	place.Point = &rpc.StartPoint{
		Timeline: p.Timeline,
		End:      p.End,
		Digest:   p.Digest,
		Time:     p.Time.UnixNano(),
		Chosen:   chosen,
	}

	return place
}

func shareDisk(a, b []*rpc.MachineDisk) bool {
	return slices.ContainsFunc(a, func(x *rpc.MachineDisk) bool {
		return slices.ContainsFunc(b, func(y *rpc.MachineDisk) bool { return x.GetNode() == y.GetNode() && x.GetPath() == y.GetPath() })
	})
}

// isStandby reports whether a disk of a place is a standby disk now.
func (s standbySite) isStandby(d *rpc.MachineDisk) bool {
	return slices.ContainsFunc(s.disks, func(x api.Disk) bool { return x.Node == d.GetNode() && x.Place == d.GetPath() })
}

// inUse reports whether a host has attached the clone of a place at this node, or QEMU has one of
// its disks open for writing.
func (s standbySite) inUse(p *rpc.MachinePlace) bool {
	return p.GetClone() != "" && s.clones.AttachedTo(p.GetClone()) != "" ||
		slices.ContainsFunc(p.GetDisks(), func(d *rpc.MachineDisk) bool {
			return d.GetNode() == s.node && !s.isStandby(d) && qemuWrites(d.GetPath())
		})
}
