package appliance

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// standbyDisks adds, compares, repairs and detaches the disks that follow volumes. The cluster has all its state.
type standbyDisks struct {
	proc    *process
	cluster *cluster
	groups  *groupSet
}

// newStandbyDisks returns the service for standby disks.
func newStandbyDisks(p *process, c *cluster, groups *groupSet) *standbyDisks {
	return &standbyDisks{proc: p, cluster: c, groups: groups}
}

// describeDisks turns the disks of a look into those of the API; one is behind when its group's head is not its point.
func describeDisks(disks []*rpc.DiskStatus, st *rpc.StatusReply) []api.Disk {
	heads := make(map[string]api.Point)
	for _, g := range st.GetGroups() {
		heads[string(g.GetGroup())] = describePoint(g.GetHead())
	}
	out := make([]api.Disk, 0, len(disks))
	for _, d := range disks {
		disk := describeDisk(d)
		head := heads[string(d.GetDisk().GetGroup())]
		disk.Behind = head != api.Point{} && head != disk.Point
		out = append(out, disk)
	}
	return out
}

func describeDisk(d *rpc.DiskStatus) api.Disk {
	spec := d.GetDisk()
	out := api.Disk{
		ID: uuidText(spec.GetId()), Volume: spec.GetVolumeName(), VolumeID: uuidText(spec.GetVolume()), Kind: spec.GetKind(),
		GroupID: uuidText(spec.GetGroup()), Place: spec.GetPlace(), Node: spec.GetNode(), Policy: spec.GetPolicy(),
		State: d.GetState(), Point: describePoint(d.GetPoint()), Error: d.GetError(), Applied: d.GetAppliedBytes(),
		Change: d.GetChangeBytes(), Changed: d.GetChangedBytes(), Took: float64(d.GetLastChangeMs()) / 1000,
	}
	if at := d.GetComparedTime(); at != 0 {
		out.Compared = time.Unix(0, at)
	}
	out.Conflict = describeRanges(d.GetConflicts())
	return out
}

func describeRanges(list []*rpc.Extent) []api.Range {
	var out []api.Range
	for _, e := range list {
		out = append(out, api.Range{Off: e.GetOffset(), Len: e.GetLength()})
	}
	return out
}

// ownDisks keeps the disks of some volumes.
func ownDisks(all []api.Disk, volumes []*intercept.Volume) []api.Disk {
	own := make(map[string]bool)
	for _, v := range volumes {
		own[v.ID().String()] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(d api.Disk) bool { return !own[d.VolumeID] })
}

// Disks implements admin.Disks.
func (s *standbyDisks) Disks(ctx context.Context) ([]api.Disk, error) {
	c, err := s.cluster.up()
	if err != nil {
		return nil, err
	}
	disks, err := c.disks(ctx, nil)
	if s.proc.hasGateway() {
		disks = ownDisks(disks, s.groups.volumes())
	}
	return disks, err
}

// disks asks for the disks of a group; nil: of all.
func (c *cluster) disks(ctx context.Context, group []byte) ([]api.Disk, error) {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	st, err := c.calls.Status(ctx, &rpc.StatusRequest{Only: group})
	if err != nil {
		return nil, clusterError(err)
	}
	r, err := c.calls.Disks(ctx, &rpc.DisksRequest{Group: group})
	if err != nil && !errors.Is(err, rpc.ErrUnknown) { // a group before its first term has none
		return nil, clusterError(err)
	}
	return describeDisks(r.GetDisks(), st), nil
}

// disks asks for those of the group's volumes.
func (g *group) disks(ctx context.Context) ([]api.Disk, error) {
	id := g.path.ID()
	all, err := g.cluster.disks(ctx, id.UUID[:])
	return ownDisks(all, g.path.Volumes()), err
}

// AddDisk implements admin.Disks.
func (s *standbyDisks) AddDisk(ctx context.Context, in api.DiskAdd) (api.Disk, error) {
	g, v, err := s.groups.volume(in.Volume)
	if err != nil {
		return api.Disk{}, err
	}
	if g.shipper == nil {
		return api.Disk{}, fmt.Errorf("%w: replication is off", api.ErrUnavailable)
	}
	d := config.Disk{Volume: v.Name(), Kind: in.Kind, Place: in.Place, Node: in.Node, Policy: in.Policy}
	if d.Kind != "nbd" && d.Place != "" && !filepath.IsAbs(d.Place) {
		return api.Disk{}, api.Advise(fmt.Errorf("%w: place %q is not an absolute path", api.ErrInvalid, d.Place),
			"give the whole path, as the machine with the disk sees it")
	}
	if err := checkDisk(&d, s.proc.role == api.RoleAll); err != nil {
		return api.Disk{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if err := s.checkPlace(d); err != nil {
		return api.Disk{}, err
	}
	if err := s.cluster.reach(ctx); err != nil {
		return api.Disk{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, addDiskTimeout)
	defer cancel()
	added, err := g.addDisk(ctx, d)
	if err == nil {
		err = s.cluster.reached(ctx, added, g.path.ID())
	}
	if err != nil {
		return api.Disk{}, err
	}
	g.event("info", "disk.added", fmt.Sprintf("disk %s %s follows volume %s", d.Kind, d.Place, d.Volume))
	disks, err := s.Disks(ctx)
	if err != nil {
		return api.Disk{}, err
	}
	for _, have := range disks {
		if have.ID == added {
			return have, nil
		}
	}
	return api.Disk{}, fmt.Errorf("%w: disk %s", api.ErrNotFound, added)
}

// VerifyDisk implements admin.Disks.
func (s *standbyDisks) VerifyDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskReport, error) {
	disks, err := s.Disks(ctx)
	if err != nil {
		return api.DiskReport{}, err
	}
	for _, d := range disks {
		if d.ID == id {
			return s.cluster.verifyDisk(ctx, d, report)
		}
	}
	return api.DiskReport{}, fmt.Errorf("%w: disk %q", api.ErrNotFound, id)
}

func (c *cluster) verifyDisk(ctx context.Context, d api.Disk, report func(api.Progress)) (api.DiskReport, error) {
	id, err := ident.ParseUUID(d.ID)
	if err != nil {
		return api.DiskReport{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	report(api.Progress{What: "reading disk " + d.Place, Unit: "bytes"})
	r, err := c.calls.VerifyDisk(ctx, &rpc.VerifyDiskRequest{Id: id[:]})
	if err != nil {
		return api.DiskReport{}, clusterError(err)
	}
	return diskReport(d, r), nil
}

// detachTimeout is how long detaching may take: a change of the disk that is under way is finished.
const detachTimeout = 30 * time.Second

// DetachDisk implements admin.Disks.
func (s *standbyDisks) DetachDisk(ctx context.Context, id string, force bool) error {
	c, err := s.cluster.up()
	if err != nil {
		return err
	}
	u, err := ident.ParseUUID(id)
	if err != nil {
		return fmt.Errorf("%w: disk %q", api.ErrNotFound, id)
	}
	if err := c.reach(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, detachTimeout)
	defer cancel()
	name := diskName(c, id)
	r, err := c.calls.RemoveDisk(ctx, &rpc.RemoveDiskRequest{Id: u[:], Force: force})
	if errors.Is(err, rpc.ErrInUse) {
		return api.Advise(clusterError(err), "see weir disk list; weir disk detach %s --force leaves it with what it holds", id)
	}
	return s.cluster.detached(name, r, err)
}

// diskName is what people know a disk by: its place, or its ID if the latest look did not have it.
func diskName(c *cluster, id string) string {
	_, disks, _ := c.latest()
	for _, d := range disks {
		if uuidText(d.GetDisk().GetId()) == id {
			return d.GetDisk().GetPlace()
		}
	}
	return id
}

// detached tells what became of a disk that was removed.
func (c *cluster) detached(name string, r *rpc.RemoveDiskReply, err error) error {
	if err != nil {
		return clusterError(err)
	}
	if still := r.GetStill(); still != "" {
		c.proc.event("warning", "disk.detached", "disk "+name+" was detached; "+still)
		return api.Advise(fmt.Errorf("%w: disk %s was detached, but %s", api.ErrUnavailable, name, still),
			"bring the node back; or, if it is off for good, remove it from the cluster: weir cluster remove")
	}
	c.proc.event("info", "disk.detached", "disk "+name+" does not follow any more")
	return nil
}
