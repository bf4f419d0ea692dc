package disks

import (
	"context"
	"errors"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// Options connect a Manager to its group. All fields are required.
type Options struct {
	Name    string // of the group
	Path    *intercept.Group
	Proc    *daemon.Process
	Cluster *cluster.Client
	Policy  PolicyStore

	Event    func(level, kind, text string)
	Volume   func(name string) (*intercept.Volume, error) // finds a volume by its name or UUID
	Commit   func(context.Context) error                  // seals an epoch, and waits for its commit
	ReadOnly func() bool                                  // reports whether another gateway or a machine at the standby site may have the group
	VolumeAt func(config.Disk) string                     // returns the name of the volume that has adopted the disk, or ""
}

// Manager manages the standby disks of a group. It is safe for concurrent use.
type Manager struct{ opt Options }

// NewManager returns the manager of a group's standby disks.
func NewManager(opt Options) *Manager { return &Manager{opt} }

// Add adds a standby disk to a volume, unless it already exists, and returns the disk's ID.
//
// It returns ErrRefused if the use of the place is above accept. Only an operator who names the
// disk may accept disk.Written.
func (m *Manager) Add(ctx context.Context, d config.Disk, accept disk.Use) (string, error) {
	v, err := m.opt.Volume(d.Volume)
	if err != nil {
		return "", err
	}

	calls := m.opt.Cluster.Calls
	volume, group := v.ID(), m.opt.Path.ID()
	r, err := calls.Disks(ctx, &rpc.DisksRequest{Group: group.UUID[:]})
	if err != nil {
		r = &rpc.DisksReply{} // a group that the cluster does not know yet has no disks
	}

	for _, have := range r.GetDisks() {
		s := have.GetDisk()
		if string(s.GetVolume()) == string(volume.UUID[:]) && s.GetKind() == d.Kind && s.GetPlace() == d.Place && (d.Node == "" || d.Node == s.GetNode()) {
			return describe.UUID(s.GetId()), nil
		}
	}

	q := &rpc.AddDiskRequest{Disk: &rpc.Disk{
		Group:      group.UUID[:],
		Volume:     volume.UUID[:],
		VolumeName: v.Name(),
		Node:       d.Node,
		Kind:       d.Kind,
		Place:      d.Place,
		Policy:     d.Policy,
	}}

	add := func() (*rpc.AddDiskReply, error) {
		if err := m.checkPlace(ctx, v, q.GetDisk(), accept); err != nil {
			return nil, err
		}
		return calls.AddDisk(ctx, q)
	}

	added, err := add()
	if errors.Is(err, rpc.ErrUnknown) && m.opt.Path.Ledger().Committed.IsZero() {
		// The cluster learns of a group with its first term.
		if err := m.opt.Commit(ctx); err != nil {
			return "", err
		}
		added, err = add()
	}

	if errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrUnavailable) {
		return "", err
	}
	if err != nil {
		return "", apierr.FromCluster(err)
	}
	return describe.UUID(added.GetDisk().GetId()), nil
}

// List requests the standby disks of the group's volumes from the cluster.
func (m *Manager) List(ctx context.Context) ([]api.Disk, error) {
	id := m.opt.Path.ID()
	all, err := m.opt.Cluster.Disks(ctx, id.UUID[:])
	return cluster.OwnDisks(all, m.opt.Path.Volumes()), err
}
