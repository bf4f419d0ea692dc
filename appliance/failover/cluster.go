package failover

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// Cluster is the part of the provider cluster that a failover uses. Its methods return API errors,
// and are called concurrently.
type Cluster interface {
	Groups
	Points
	StandbyDisks
	Gateways
}

// Groups reads and changes the state of the groups.
type Groups interface {
	// Up returns an error if this node is still starting, or was removed from the cluster.
	Up() error
	// Status returns the state of one group, or of all if only is nil, as this node knows it. That may
	// be behind the leader.
	Status(ctx context.Context, only []byte) (*rpc.StatusReply, error)
	// Cached returns the recent state of the groups and the standby disks without a call, or
	// nothing.
	Cached() ([]*rpc.GroupStatus, []api.Disk)
	// ChangeMachine changes the record of a group's machine, as cluster.Client.ChangeMachine does.
	ChangeMachine(ctx context.Context, group ident.GroupID, change func(*rpc.MachineRecord) error) (*rpc.MachineRecord, error)
	// OpenSession gives a group to a new holder, in a new term.
	OpenSession(ctx context.Context, in *rpc.OpenSessionRequest) (*rpc.OpenSessionReply, error)
	// ContinueDefinition gives the future points of g the machine definition of point.
	ContinueDefinition(ctx context.Context, g *rpc.GroupStatus, point *rpc.PointInfo) error
}

// Points finds recovery points. The error is api.ErrNotFound if there is no such point.
type Points interface {
	// FindPoint returns the point with the given name or number.
	FindPoint(ctx context.Context, group ident.GroupID, name string) (*rpc.PointInfo, error)
	// PointAt returns the newest point that is not after a time, as cluster.Client.PointAt does.
	PointAt(ctx context.Context, group ident.GroupID, q cluster.TimeQuery) (cluster.Selected, error)
	// ExactPoint returns the point that has the end and the digest of p.
	ExactPoint(ctx context.Context, group ident.GroupID, p api.Point) (*rpc.PointInfo, error)
	// SuspectPoints returns the points of a group that may differ from its protected machine.
	SuspectPoints(ctx context.Context, group []byte) []api.SuspectPoints
	// LostRanges returns the ranges of p that are known to have no good copy.
	LostRanges(ctx context.Context, p *rpc.PointInfo) (api.VolumeRanges, error)
	// DataBytes returns the size of a volume at p without its holes.
	DataBytes(ctx context.Context, p *rpc.PointInfo, volume string) (int64, error)
}

// StandbyDisks manages the standby disks of all nodes.
type StandbyDisks interface {
	// Disks returns the disks of one group, or of all if only is nil.
	Disks(ctx context.Context, only []byte) ([]api.Disk, error)
	// AddDisk returns when the disk's node has opened it.
	AddDisk(ctx context.Context, group ident.GroupID, d *rpc.Disk) error
	// CompareDisk returns api.ErrDiffers if another program has written to the disk.
	CompareDisk(ctx context.Context, d api.Disk, report func(api.Progress)) error
	// DetachDisk returns when the disk's node has closed it, and can be repeated. After
	// rpc.ErrInUse, the disk is still attached.
	DetachDisk(ctx context.Context, d api.Disk) error
	// LeftDisk returns the disk of a volume that this node has most recently handed out, or the
	// zero value.
	LeftDisk(volume ident.VolumeID) (disk.Left, error)
}

// ClusterOf returns the Cluster that c is connected to.
func ClusterOf(c *cluster.Client) Cluster {
	online := func(gateway string) bool { return c.LocalNode.KnownContact(gateway).State == contact.Online }
	return clusterAdapter{client: c, orderSender: newOrderSender(&c.Records, online)}
}

type clusterAdapter struct {
	client *cluster.Client
	*orderSender
}

func (c clusterAdapter) Up() error {
	_, err := c.client.Up()
	return err
}

func (c clusterAdapter) Status(ctx context.Context, only []byte) (*rpc.StatusReply, error) {
	st, err := c.client.Calls.Status(ctx, &rpc.StatusRequest{Only: only})
	return st, apierr.FromCluster(err)
}

func (c clusterAdapter) OpenSession(ctx context.Context, in *rpc.OpenSessionRequest) (*rpc.OpenSessionReply, error) {
	r, err := c.client.Calls.OpenSession(ctx, in)
	return r, apierr.FromCluster(err)
}

func (c clusterAdapter) ContinueDefinition(ctx context.Context, g *rpc.GroupStatus, point *rpc.PointInfo) error {
	definition, err := c.client.Machine(ctx, g.GetGroup(), point.GetNumber())
	if err != nil || len(definition) == 0 {
		return err
	}
	_, err = rpc.NewPointsClient(c.client.Conn).SetMachine(ctx, &rpc.SetMachineRequest{
		Group:      g.GetGroup(),
		Term:       g.GetTerm(),
		Definition: definition,
	})
	return apierr.FromCluster(err)
}

func (c clusterAdapter) FindPoint(ctx context.Context, group ident.GroupID, name string) (*rpc.PointInfo, error) {
	return cluster.FindPointOrLatest(ctx, c.client.Calls, group, name)
}

func (c clusterAdapter) PointAt(ctx context.Context, group ident.GroupID, q cluster.TimeQuery) (cluster.Selected, error) {
	return c.client.PointAt(ctx, group, q)
}

func (c clusterAdapter) ExactPoint(ctx context.Context, group ident.GroupID, p api.Point) (*rpc.PointInfo, error) {
	return cluster.FindExactPoint(ctx, c.client.Calls, group, fmt.Sprint(p.End), p.Digest)
}

func (c clusterAdapter) Disks(ctx context.Context, only []byte) ([]api.Disk, error) {
	return c.client.Disks(ctx, only)
}

func (c clusterAdapter) AddDisk(ctx context.Context, group ident.GroupID, d *rpc.Disk) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
	defer cancel()
	r, err := c.client.Calls.AddDisk(ctx, &rpc.AddDiskRequest{Disk: d})
	if err != nil {
		return apierr.FromCluster(err)
	}
	return c.client.AwaitDiskOpened(ctx, describe.UUID(r.GetDisk().GetId()), group)
}

func (c clusterAdapter) CompareDisk(ctx context.Context, d api.Disk, report func(api.Progress)) error {
	return cluster.CompareDisk(ctx, c.client.Calls, migrate.Disk{ID: d.ID, Volume: d.Volume, Place: d.Place}, report)
}

func (c clusterAdapter) DetachDisk(ctx context.Context, d api.Disk) error {
	return cluster.PromoteDisk(ctx, c.client, migrate.Disk{ID: d.ID, Node: d.Node, Place: d.Place})
}

func (c clusterAdapter) LeftDisk(volume ident.VolumeID) (disk.Left, error) {
	return c.client.LocalNode.LeftDisk(volume)
}

func (c clusterAdapter) SuspectPoints(ctx context.Context, group []byte) []api.SuspectPoints {
	return c.client.SuspectPoints(ctx, group)
}

func (c clusterAdapter) LostRanges(ctx context.Context, p *rpc.PointInfo) (api.VolumeRanges, error) {
	return pointdev.LostInVolumes(ctx, c.client.Calls, p)
}

func (c clusterAdapter) DataBytes(ctx context.Context, p *rpc.PointInfo, volume string) (int64, error) {
	d, err := pointdev.At(c.client.Calls, p, volume, cluster.PointLabel(p))
	if err != nil {
		return 0, err
	}
	n, err := d.DataBytes(ctx)
	return n, apierr.FromCluster(err)
}

func (c clusterAdapter) ChangeMachine(ctx context.Context, group ident.GroupID, change func(*rpc.MachineRecord) error) (*rpc.MachineRecord, error) {
	return c.client.ChangeMachine(ctx, group, change)
}

func (c clusterAdapter) Cached() ([]*rpc.GroupStatus, []api.Disk) {
	st, disks, err := c.client.Latest()
	if err != nil || st.GetLeader() == "" {
		return nil, nil
	}
	return st.GetGroups(), describe.Disks(disks, nil)
}
