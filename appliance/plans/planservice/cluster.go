package planservice

import (
	"context"
	"errors"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// Cluster is the part of the provider cluster that recovery plans use. Its methods are called
// concurrently.
type Cluster interface {
	Documents
	Groups
	Points
}

// Documents holds the records of plans and runs in Raft.
type Documents interface {
	// LocalPlans returns this node's copy, which may be outdated.
	LocalPlans() meta.Plans
	// AwaitPlans returns this node's copy once it has reached the version.
	AwaitPlans(ctx context.Context, version uint64) (meta.Plans, error)
	// ChangePlans makes all changes or none, and returns the leader's version. rpc.ErrExists means
	// that a document was not as expected.
	ChangePlans(ctx context.Context, changes []*rpc.DocumentChange) (version uint64, _ error)
}

// Groups reads the state of the groups and their standby disks.
type Groups interface {
	// Up returns an error if this node is still starting, or was removed from the cluster.
	Up() error
	Status(ctx context.Context) (*rpc.StatusReply, error)
	// CachedStatus returns a recent status without a call, or nil.
	CachedStatus() *rpc.StatusReply
	Disks(ctx context.Context) ([]api.Disk, error)
	// ChangeMachine changes the record of a group's machine, as cluster.Client.ChangeMachine does.
	ChangeMachine(ctx context.Context, group ident.GroupID, change func(*rpc.MachineRecord) error) (*rpc.MachineRecord, error)
}

// Points finds and pins recovery points.
type Points interface {
	// FindPoint returns the point with the given name or number, or api.ErrNotFound.
	FindPoint(ctx context.Context, group ident.GroupID, name string) (*rpc.PointInfo, error)
	// PointAt returns the newest point that is not after a time, as cluster.Client.PointAt does.
	PointAt(ctx context.Context, group ident.GroupID, q cluster.TimeQuery) (cluster.Selected, error)
	// LostRanges returns the ranges of p that are known to have no good copy.
	LostRanges(ctx context.Context, p *rpc.PointInfo) (api.VolumeRanges, error)
	// ReadSample reads parts of a volume at p, and returns their size.
	ReadSample(ctx context.Context, p *rpc.PointInfo, volume string) (int64, error)
	Pins(ctx context.Context) ([]*rpc.Pin, error)
	AddPin(ctx context.Context, pin *rpc.Pin) error
	// RemovePin removes a pin of any owner. A missing pin is not an error.
	RemovePin(ctx context.Context, id ident.UUID) error
}

// ClusterOf returns the Cluster that c is connected to.
func ClusterOf(c *cluster.Client) Cluster { return clusterAdapter{c} }

type clusterAdapter struct{ client *cluster.Client }

func (c clusterAdapter) LocalPlans() meta.Plans { return c.client.LocalNode.Plans() }

func (c clusterAdapter) AwaitPlans(ctx context.Context, version uint64) (meta.Plans, error) {
	return c.client.LocalNode.AwaitPlans(ctx, version)
}

func (c clusterAdapter) ChangePlans(ctx context.Context, changes []*rpc.DocumentChange) (uint64, error) {
	reply, err := rpc.NewPlansClient(c.client.Conn).ChangePlans(ctx, &rpc.ChangePlansRequest{Changes: changes})
	return reply.GetVersion(), err
}

func (c clusterAdapter) Up() error {
	_, err := c.client.Up()
	return err
}

func (c clusterAdapter) Status(ctx context.Context) (*rpc.StatusReply, error) {
	return c.client.Refresh(ctx)
}

func (c clusterAdapter) CachedStatus() *rpc.StatusReply {
	st, _, _ := c.client.Latest()
	return st
}

func (c clusterAdapter) Disks(ctx context.Context) ([]api.Disk, error) {
	return c.client.Disks(ctx, nil)
}

func (c clusterAdapter) FindPoint(ctx context.Context, group ident.GroupID, name string) (*rpc.PointInfo, error) {
	return cluster.FindPointOrLatest(ctx, c.client.Calls, group, name)
}

func (c clusterAdapter) PointAt(ctx context.Context, group ident.GroupID, q cluster.TimeQuery) (cluster.Selected, error) {
	return c.client.PointAt(ctx, group, q)
}

func (c clusterAdapter) Pins(ctx context.Context) ([]*rpc.Pin, error) {
	reply, err := rpc.NewPointsClient(c.client.Conn).Pins(ctx, &rpc.PinsRequest{})
	return reply.GetPins(), err
}

func (c clusterAdapter) AddPin(ctx context.Context, pin *rpc.Pin) error {
	_, err := rpc.NewPointsClient(c.client.Conn).AddPin(ctx, &rpc.AddPinRequest{Pin: pin})
	return err
}

func (c clusterAdapter) RemovePin(ctx context.Context, id ident.UUID) error {
	_, err := rpc.NewPointsClient(c.client.Conn).RemovePin(ctx, &rpc.RemovePinRequest{Id: id[:], Force: true})
	if errors.Is(err, rpc.ErrUnknown) {
		return nil
	}
	return err
}

func (c clusterAdapter) LostRanges(ctx context.Context, p *rpc.PointInfo) (api.VolumeRanges, error) {
	return pointdev.LostInVolumes(ctx, c.client.Calls, p)
}

func (c clusterAdapter) ChangeMachine(ctx context.Context, group ident.GroupID, change func(*rpc.MachineRecord) error) (*rpc.MachineRecord, error) {
	return c.client.ChangeMachine(ctx, group, change)
}

func (c clusterAdapter) ReadSample(ctx context.Context, p *rpc.PointInfo, volume string) (int64, error) {
	d, err := pointdev.At(c.client.Calls, p, volume, cluster.PointLabel(p))
	if err != nil {
		return 0, err
	}
	return d.ReadSample(ctx)
}
