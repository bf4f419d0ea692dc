package clones

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

// CloneManager creates, fills and deletes the clones on this machine. A clone is a recovery point
// that is served as a disk.
type CloneManager struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  Groups
	pins    *cluster.Pinner
	hosts   Hosts
	set     *clone.Set
	fills   *fills
}

// Hosts is the view that the manager has of the frontends.
type Hosts interface {
	AttachedTo(export string) string
	WarnExposed()
}

// SetHosts connects the frontends, which are created after the manager because they serve its
// clones. Call it before Start.
func (s *CloneManager) SetHosts(hosts Hosts) { s.hosts = hosts }

// ReadOnly reports whether the export VOLUME@NAME accepts no writes from anybody: it is a point, or
// a read-only clone.
func (s *CloneManager) ReadOnly(export string) bool {
	volume, of, isPoint := strings.Cut(export, "@")
	if c := s.set.Find(of); isPoint && c != nil && c.Device(volume) != nil {
		return c.Spec().ReadOnly
	}
	return isPoint
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	ID(ctx context.Context, name string) (ident.GroupID, string, error)
	LookUp(name string) (in *group.Group, found *intercept.Volume, err error)
}

// New returns a manager that has no clones until Start.
func New(p *daemon.Process, c *cluster.Client, groups Groups, pins *cluster.Pinner) *CloneManager {
	return &CloneManager{proc: p, cluster: c, groups: groups, pins: pins, fills: newFills()}
}

// Start opens the existing clones. They are served as soon as the frontends open, even if the
// cluster is not reachable yet.
func (s *CloneManager) Start() error {
	set, err := clone.Open(clone.Options{
		FS:         s.proc.Files.FS(),
		Dir:        filepath.Join(s.proc.Config.Data, "clones"),
		Pins:       s.pins.ForClones(),
		Base:       s.basePoint,
		Cached:     s.proc.Config.Writes == config.WritesCached,
		Space:      reserve.Measure,
		Now:        s.proc.Clock.Now,
		Logger:     s.proc.Log.With("component", "clones"),
		ScrubEvery: time.Duration(s.proc.Config.ScrubEvery),
	})
	if err != nil {
		return err
	}

	s.set = set
	s.proc.Closers.Add("clones", set.Close)
	s.proc.Closers.Add("filling of clones", s.fills.close)
	s.watchFaults()
	return nil
}

// basePoint returns the device from which a clone reads the blocks that it does not hold itself.
func (s *CloneManager) basePoint(p ident.Point, v clone.Volume) clone.Base {
	d := pointdev.New(s.cluster.Calls, v.Name+" at "+p.String(), rpc.FromPoint(p), v.ID, v.Size, v.BlockSize)
	d.WatchPhase(s.proc.Phase)
	d.UseNode(s.cluster.LocalNode)
	return d
}

// CloneDevice returns the device that is exported as VOLUME@NAME, or nil if no clone of that volume
// has the name.
func (s *CloneManager) CloneDevice(volume, name string) (target.Device, error) {
	c := s.set.Find(name)
	if c == nil {
		return nil, nil
	}
	if len(c.Spec().Volumes) > 0 && !slices.ContainsFunc(c.Spec().Volumes, func(v clone.Volume) bool { return v.Name == volume }) {
		return nil, nil // another group may have a point of that name
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	if d := c.Device(volume); d != nil {
		return d, nil
	}
	return nil, fmt.Errorf("%w: volume %q in clone %s", api.ErrNotFound, volume, name)
}

// CloneDevices lists the devices of all clones.
func (s *CloneManager) CloneDevices() []*clone.Device {
	var out []*clone.Device
	for _, c := range s.set.List() {
		out = append(out, c.Devices()...)
	}
	return out
}

// Specs returns the specifications of all clones, including those that cannot be served.
func (s *CloneManager) Specs() (out []*clone.Spec) {
	for _, c := range s.set.List() {
		out = append(out, c.Spec())
	}
	return out
}

// Cloned reports whether name belongs to a clone of the group, or of a volume that has since moved
// into the group. If so, none of the group's points may be given that name.
func (s *CloneManager) Cloned(path *intercept.Group, name string) bool {
	c := s.set.Find(name)
	return c != nil && (c.Spec().Point.Group == path.ID() ||
		slices.ContainsFunc(c.Spec().Volumes, func(v clone.Volume) bool { return group.VolumeIn(path, v.Name) != nil }))
}

// checkNameFree refuses a clone name that is also the name of a point in its group, or in a group
// that now has one of its volumes.
func (s *CloneManager) checkNameFree(ctx context.Context, spec clone.Spec) error {
	if spec.Name == "" {
		return nil
	}

	groups := map[ident.GroupID]string{}
	for _, v := range spec.Volumes {
		if g, _, err := s.groups.LookUp(v.Name); err == nil {
			groups[g.Path.ID()] = "group " + g.Name
		}
	}

	groups[spec.Point.Group] = "the group"

	for id, which := range groups {
		p, err := cluster.FindPoint(ctx, s.cluster.Calls, id.UUID[:], spec.Name)
		if err == nil && p.GetName() == spec.Name {
			return api.Advise(fmt.Errorf("%w: a point of %s is called %q", api.ErrConflict, which, spec.Name), "give the clone another name")
		}
		if err != nil && !errors.Is(err, api.ErrNotFound) {
			return err
		}
	}

	return nil
}

// Needs reports whether a clone uses the pin.
func (s *CloneManager) Needs(pin ident.UUID) bool { return s.set.Needs(pin) }

func (s *CloneManager) clonesUp() (*clone.Set, error) {
	if err := s.proc.CheckStarted(); err != nil {
		return nil, err
	}
	return s.set, nil
}

// Clones implements admin.Clones.
func (s *CloneManager) Clones(context.Context) ([]api.Clone, error) {
	set, err := s.clonesUp()
	if err != nil {
		return nil, err
	}
	var out []api.Clone
	for _, c := range set.List() {
		out = append(out, s.describeClone(c))
	}
	return out, nil
}

func (s *CloneManager) describeClone(c *clone.Clone) api.Clone {
	spec := c.Spec()
	out := api.Clone{
		ID:         spec.ID.String(),
		Name:       spec.Name,
		Group:      spec.Group,
		GroupID:    spec.Point.Group.String(),
		Point:      describe.Point(spec.Point),
		PointName:  spec.PointName,
		ReadOnly:   spec.ReadOnly,
		Created:    spec.Created,
		OwnBytes:   c.OwnBytes(),
		Filled:     c.Filled(),
		LostRanges: lostRanges(c),
	}

	if err := c.Err(); err != nil {
		out.Error = err.Error()
	}

	for _, d := range c.Devices() {
		v := d.Spec()
		out.Volumes = append(out.Volumes, api.CloneVolume{
			Volume:    v.Name,
			Export:    d.Name(),
			Size:      v.Size,
			BlockSize: v.BlockSize,
			OwnBytes:  d.OwnBytes(),
			Place:     v.Place,
			Attach:    targetname.Attach(s.proc.Addresses(), d.Name(), d.Spec().ID.UUID),
		})
	}

	return out
}

// CreateClone implements admin.Clones.
func (s *CloneManager) CreateClone(ctx context.Context, in api.CloneCreate) (api.Clone, error) {
	set, err := s.clonesUp()
	if err != nil {
		return api.Clone{}, err
	}

	admitted, err := s.proc.BeginUnmirrored(daemon.ClonePlaces, len(in.Places) > 0)
	if err != nil {
		return api.Clone{}, err
	}
	defer admitted()

	started := time.Now()
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	id, group, err := s.groups.ID(ctx, in.Group)
	if err != nil {
		return api.Clone{}, err
	}

	info, err := cluster.FindPoint(ctx, s.cluster.Calls, id.UUID[:], in.Point)
	if err != nil {
		return api.Clone{}, err
	}

	spec, err := s.cloneSpec(group, info, in)
	if err == nil {
		err = s.checkNameFree(ctx, spec)
	}
	if err != nil {
		return api.Clone{}, err
	}

	c, err := set.Create(ctx, spec)
	if err != nil {
		return api.Clone{}, apierr.FromCluster(err)
	}

	s.proc.Event("info", "clone.created", fmt.Sprintf("clone %s of %s was created in %d ms", c.Spec().Name,
		cluster.PointLabel(info), time.Since(started).Milliseconds()))
	if !s.proc.HasGateway() {
		s.hosts.WarnExposed()
	}
	return s.describeClone(c), nil
}

// cloneSpec validates a request and returns the specification of the clone.
func (s *CloneManager) cloneSpec(group string, info *rpc.PointInfo, in api.CloneCreate) (clone.Spec, error) {
	p, err := rpc.ToPoint(info.GetPoint())
	if err != nil {
		return clone.Spec{}, err
	}

	spec := clone.Spec{Name: in.Name, Group: group, Point: p, PointName: info.GetName(), ReadOnly: !in.Writable}
	left := slices.Clone(in.Volumes)
	for _, v := range info.GetVolumes() {
		at := slices.Index(left, v.GetName())
		if len(in.Volumes) > 0 && at < 0 {
			continue
		}
		if at >= 0 {
			left = slices.Delete(left, at, at+1)
		}
		if v.GetPartial() {
			return clone.Spec{}, fmt.Errorf("%w: the first sync of volume %q was not complete at that point", api.ErrConflict, v.GetName())
		}

		id, err := rpc.ToUUID(v.GetVolume())
		if err != nil {
			return clone.Spec{}, err
		}

		place, err := s.clonePlace(in.Places[v.GetName()])
		if err != nil {
			return clone.Spec{}, err
		}

		spec.Volumes = append(spec.Volumes, clone.Volume{
			ID:        ident.VolumeID{UUID: id},
			Name:      v.GetName(),
			Size:      v.GetSize(),
			BlockSize: int(v.GetBlockSize()),
			Place:     place,
		})
	}

	if len(left) > 0 {
		return clone.Spec{}, fmt.Errorf("%w: volume %q in point %q", api.ErrNotFound, left[0], in.Point)
	}

	for name := range in.Places {
		if !slices.ContainsFunc(spec.Volumes, func(v clone.Volume) bool { return v.Name == name }) {
			return clone.Spec{}, fmt.Errorf("%w: a path is given for volume %q, which is not served", api.ErrInvalid, name)
		}
	}

	return spec, nil
}

// clonePlace validates and normalizes the path of the file or device that will hold a volume's
// content.
func (s *CloneManager) clonePlace(place string) (string, error) {
	if place == "" {
		return "", nil
	}

	if !filepath.IsAbs(place) {
		return "", api.Advise(fmt.Errorf("%w: %q is not an absolute path", api.ErrInvalid, place),
			"give the absolute path on the daemon's computer")
	}

	places, err := s.proc.Config.DiskAllowlist()
	if err != nil {
		return "", fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if err := disk.CheckName(place); err != nil {
		return "", fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if err := places.AllowPath(filepath.Clean(place)); err != nil {
		return "", fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	place = daemon.ResolveLinks(filepath.Clean(place))
	return place, s.proc.CheckOutsideData(config.Disk{Kind: "raw", Place: place})
}

// DeleteClone implements admin.Clones.
func (s *CloneManager) DeleteClone(_ context.Context, name string, force bool) error {
	set, err := s.clonesUp()
	if err != nil {
		return err
	}

	c := set.Find(name)
	if c == nil {
		return fmt.Errorf("%w: clone %q", api.ErrNotFound, name)
	}
	if err := s.checkDeletion(c); err != nil && !force {
		return api.At("force", err)
	}
	if err := s.recordCutoverDisks(c); err != nil && !force {
		return fmt.Errorf("recording the disks of clone %s: %w", name, err)
	}
	if err := set.Delete(name); err != nil {
		return apierr.FromCluster(err)
	}

	s.proc.Event("info", "clone.deleted", "clone "+name+" is no longer served")
	return nil
}

// checkDeletion refuses to delete a clone that is in use, or without which the disks that it fills
// would be incomplete or wrong.
func (s *CloneManager) checkDeletion(c *clone.Clone) error {
	name := c.Spec().Name
	if err := c.Err(); err != nil && !c.Spec().ReadOnly {
		return api.Advise(fmt.Errorf("%w: clone %s is not served, and may hold the only record of a machine's writes: %v", api.ErrConflict, name, err),
			"make the file available again and restart; or force the deletion, which discards what was written")
	}

	for _, d := range c.Devices() {
		if who := s.hosts.AttachedTo(d.Name()); who != "" {
			return api.Advise(fmt.Errorf("%w: clone %s is attached by %s", api.ErrConflict, d.Name(), who), "detach it there first, or force it")
		}

		place := d.Spec().Place
		if place == "" {
			continue
		}

		_, missing := os.Stat(place)
		switch fault := c.Fault(); {
		case d.OwnBytes() > 0 && !d.Filled():
			return api.WithAdvice(fmt.Errorf("%w: %s holds what was written to %s, but not all of its content", api.ErrConflict, place, d.Name()),
				api.Step("complete it first", "weir clone fill "+shell.Word(name)),
				"or force the deletion, which discards what was written")
		case d.OwnBytes() > 0 && missing != nil:
			return api.Advise(fmt.Errorf("%w: %s was moved or removed, so clone %s may have the only copy of its content", api.ErrConflict, place, name),
				"copy the export %s before the daemon stops; if you have the file elsewhere, force the deletion", d.Name())
		case fault != nil:
			return api.Advise(fmt.Errorf("%w: without clone %s, its disks would return damaged data without an error: %v", api.ErrConflict, name, fault),
				"restore the affected files in the machine first; or force the deletion, which keeps the disks as they are")
		}
	}

	return nil
}

// FillClone implements admin.Clones.
func (s *CloneManager) FillClone(ctx context.Context, name string, report func(api.Progress)) (api.Clone, error) {
	set, err := s.clonesUp()
	if err != nil {
		return api.Clone{}, err
	}

	err = set.Fill(ctx, name, func(volume string, bytes, size int64) {
		report(api.Progress{What: "filling " + volume, Done: bytes, Total: size, Unit: "bytes"})
	})
	if err != nil {
		return api.Clone{}, apierr.FromCluster(err)
	}

	c := set.Find(name)
	if c == nil {
		return api.Clone{}, fmt.Errorf("%w: clone %q was deleted when it had just been filled", api.ErrNotFound, name)
	}

	s.reportFilled(c, "is filled, and no longer needs its point")
	return s.describeClone(c), nil
}
