package protectservice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

// system is everything that a machine uses besides its write path and its directory. Methods
// without a comment are those of group.Group or its Home.
type system interface {
	localGroup
	provider
}

// localGroup is the machine's group at the gateway.
type localGroup interface {
	// Now reads the gateway's clock.
	Now() time.Time
	Event(level, kind, text string)
	LagLimit() time.Duration
	// Space measures the file system of the volumes.
	Space() reserve.Space

	// BeginStart excludes the operations that conflict with starting a protection, until end is
	// called.
	BeginStart(ctx context.Context) (_ context.Context, end func(), err error)
	CheckWritable() error
	CutoverRunning() bool
	// BeginWithoutCopy keeps the gateway from becoming one of a pair until end is called. It fails
	// in a pair.
	BeginWithoutCopy() (end func(), err error)

	// Reserve keeps hosts from attaching a volume until Unreserve. It fails if one is attached.
	Reserve(ctx context.Context, volume ident.UUID) error
	Unreserve(volume ident.UUID)
	RecordVolumes()
	// InheritAccess gives a volume that is about to be created the access rules of the latest
	// volume with its name, if there was one.
	InheritAccess(ctx context.Context, volume ident.UUID, name string) error
	// Predecessors returns the deleted volumes that had the name of v.
	Predecessors(v *intercept.Volume) []ident.UUID

	SetMachine(api.MachineDefinition) error
	SetProtector(group.Protector)
	SetRoundInterval(time.Duration)
}

// provider is the machine's group at the cluster.
type provider interface {
	// ReplicationOff reports whether the gateway runs without a provider.
	ReplicationOff() bool
	CheckReplicating() error
	CheckFirstSync(...*intercept.Volume) error
	// HasDiverged reports whether the cluster no longer accepts the group's commits.
	HasDiverged() bool
	// Promoted reports whether the group was cut over or failed over.
	Promoted() bool
	// HeadSealed returns the time of the newest committed point, or zero if it is unknown.
	HeadSealed() time.Time
	RemainingHead() *replicate.Head
	Crossed() (bytes int64, perSecond float64)
	Turn() api.Turn
	// CommittedVolume returns v as the newest committed point has it, or errNeverSealed.
	CommittedVolume(ctx context.Context, v *intercept.Volume) (*blocksync.Source, error)
	// StandbyDisks returns the latest known state of the group's standby disks, without a network
	// call.
	StandbyDisks() (disks []api.Disk, known bool)
	WantsStandbyDisk(v *intercept.Volume) bool
	// CheckStandbyPlace returns disks.ErrRefused if v needs a standby disk, and the file is known
	// to be in use.
	CheckStandbyPlace(ctx context.Context, v *intercept.Volume, path, node string) error
	// AddStandbyDisk adds d, unless v already has a standby disk. It returns disks.ErrRefused for a
	// file that is in use.
	AddStandbyDisk(ctx context.Context, v *intercept.Volume, d config.Disk) (added bool, err error)
}

// of returns the protection of a started group.
func of(g *group.Group) *machine { return group.OperationOf[*machine](g) }

// Resume attaches the protection to a recovered group. It must be called before the group starts to
// replicate.
func Resume(g *group.Group) error {
	m := newMachine(g.Name, g.Path, home{g.Home.Dir(), g.Proc.Files, g.Home.ReportRepair}, groupSystem{g}, g.Proc.Log)
	g.Attach("protection", m)
	g.Gate.Watch(m.unfinished)
	return m.resume()
}

// Watch starts the background work of a group that has started.
func Watch(g *group.Group) error {
	of(g).startWorkers()
	return nil
}

// SealIfEmpty lets the deletion of the last volume of a group be committed, even if its protection
// ended in the middle of a round.
func SealIfEmpty(g *group.Group) error {
	m := of(g)
	m.changing.Lock()
	defer m.changing.Unlock()
	return m.sealIfEmptyLocked()
}

// groupSystem is the system of a running gateway.
type groupSystem struct{ *group.Group }

func (g groupSystem) Now() time.Time { return g.Proc.Clock.Now() }

func (g groupSystem) Space() reserve.Space { return reserve.Measure(g.Home.Dir()) }

func (g groupSystem) BeginStart(ctx context.Context) (context.Context, func(), error) {
	return g.Gate.Begin(ctx, gate.Op{Kind: gate.StartProtection})
}

func (g groupSystem) BeginWithoutCopy() (func(), error) {
	return g.Proc.BeginUnmirrored(daemon.NoLocalCopy, true)
}

// reservedFor completes the refusal of a host that tries to attach a volume.
const reservedFor = "is the copy of a protected machine; attach a recovery point or a clone of it"

func (g groupSystem) Reserve(ctx context.Context, volume ident.UUID) error {
	if p := g.Shared.Access.Reserve(ctx, volume, reservedFor); p != nil {
		return api.Advise(fmt.Errorf("%w: volume %s is attached by %s (session %d)", api.ErrConflict, p.Name, p.Client, p.ID), "detach it there first")
	}

	// The points of a machine are never open unless an operator has said so.
	rules := g.Shared.Access.Rules(volume)
	v := group.VolumeIn(g.Path, volume.String())
	if v == nil || !rules.Unconfirmed {
		return nil
	}
	if _, err := g.Shared.Access.Set(ctx, volume, v.Name(), rules.Confirmed()); err != nil {
		g.Unreserve(volume)
		return err
	}
	return nil
}

func (g groupSystem) Unreserve(volume ident.UUID) { g.Shared.Access.Unreserve(volume) }

func (g groupSystem) SetRoundInterval(every time.Duration) { g.Home.SetRoundInterval(every) }

func (g groupSystem) Predecessors(v *intercept.Volume) (ids []ident.UUID) {
	for _, was := range g.Record.Get().Volumes {
		if was.Name == v.Name() && was.ID != v.ID().UUID {
			ids = append(ids, was.ID)
		}
	}
	return ids
}

func (g groupSystem) InheritAccess(ctx context.Context, volume ident.UUID, name string) error {
	known := g.Record.Get().Volumes // newest first
	i := slices.IndexFunc(known, func(was group.RecordedVolume) bool { return was.Name == name })
	if i < 0 {
		return nil
	}

	rules := g.Shared.Access.Rules(known[i].ID).Confirmed()
	if rules.Revision == 0 {
		return nil
	}

	rules.Revision = 0
	_, err := g.Shared.Access.Set(ctx, volume, name, rules)
	return err
}

func (g groupSystem) CommittedVolume(ctx context.Context, v *intercept.Volume) (*blocksync.Source, error) {
	if err := g.CheckReplicating(); err != nil {
		return nil, err
	}

	id, end := g.Path.ID(), g.Path.Ledger().Committed.End
	if end == 0 {
		return nil, errNeverSealed
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	point, err := cluster.FindPoint(ctx, g.Cluster.Calls, id.UUID[:], cluster.NewestAt(fmt.Sprint(uint64(end))))
	if err != nil {
		return nil, err
	}

	for _, s := range point.GetVolumes() {
		if describe.UUID(s.GetVolume()) == v.ID().String() && !s.GetPartial() {
			return blocksync.NewSource(g.Cluster.Conn, point.GetPoint(), s, nil)
		}
	}

	return nil, errNeverSealed
}

func (g groupSystem) ReplicationOff() bool { return g.Shipper == nil }

func (g groupSystem) HasDiverged() bool { return g.Diverged.Get() != nil }

func (g groupSystem) Promoted() bool {
	err := g.Diverged.Get()
	return errors.Is(err, group.ErrMoved) || errors.Is(err, rpc.ErrStaleTerm) || errors.Is(err, rpc.ErrOwned)
}

func (g groupSystem) HeadSealed() time.Time {
	if g.Shipper == nil {
		return time.Time{}
	}
	return g.Shipper.Status().HeadSealed
}

func (g groupSystem) StandbyDisks() (disks []api.Disk, known bool) {
	seen, list, err := g.Cluster.LatestOf(g.Path.ID())
	for _, d := range list {
		disks = append(disks, describe.Disk(d))
	}
	return disks, seen != nil || err == nil
}

func (g groupSystem) WantsStandbyDisk(v *intercept.Volume) bool { return g.Disks.Wanted(v) }

func (g groupSystem) CheckStandbyPlace(ctx context.Context, v *intercept.Volume, path, node string) error {
	if g.Shipper == nil || g.Cluster.Outage().Unreached() {
		return nil
	}
	if have, err := g.DisksOf(ctx, v.ID()); err != nil || len(have) > 0 {
		return err
	}
	return g.Disks.CheckPlace(ctx, v, path, node)
}

func (g groupSystem) AddStandbyDisk(ctx context.Context, v *intercept.Volume, d config.Disk) (added bool, err error) {
	if have, _ := g.DisksOf(ctx, v.ID()); len(have) > 0 { // a group that the cluster does not know yet has no disks
		return false, nil
	}
	if err := daemon.CheckDisk(&d, g.Proc.Role == api.RoleAll); err != nil {
		return false, err
	}
	if other := g.Shared.Owner.VolumeAt(d); other != "" {
		return false, fmt.Errorf("the file is volume %s", other)
	}

	id, err := g.Disks.Add(ctx, d, disk.Unused)
	if err == nil {
		err = g.Cluster.AwaitDiskOpened(ctx, id, g.Path.ID())
	}
	return err == nil, err
}
