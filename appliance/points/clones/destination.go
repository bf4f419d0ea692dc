package clones

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// A destination is a writable clone that fills the disks on which a machine will stay.

// CheckDestination returns the reason why ServeDestination would fail, or why its clone could not
// be read. It changes nothing.
func (s *CloneManager) CheckDestination(ctx context.Context, p *rpc.PointInfo, in api.CloneCreate) error {
	set, spec, err := s.destinationSpec(ctx, p, in)
	if err != nil {
		return err
	}

	for _, v := range spec.Volumes {
		if err := set.Usable(v); err != nil {
			return apierr.FromCluster(err)
		}
		if err := s.basePoint(spec.Point, v).ReadAt(make([]byte, min(clone.BlockBytes, v.Size)), 0); err != nil {
			return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
		}
	}

	return nil
}

// ServeDestination creates a clone of p. Of in, it uses the names of the group and the clone, the
// volumes and their places.
func (s *CloneManager) ServeDestination(ctx context.Context, p *rpc.PointInfo, in api.CloneCreate) error {
	set, spec, err := s.destinationSpec(ctx, p, in)
	if err != nil {
		return err
	}
	if _, err := set.Create(ctx, spec); err != nil {
		return apierr.FromCluster(err)
	}
	taken := api.TimeText(describe.Snapshot(in.Group, p, false).Time)
	s.proc.Event("info", "clone.created", fmt.Sprintf("clone %s of the point of %s is served", spec.Name, taken))
	s.hosts.WarnExposed()
	return nil
}

func (s *CloneManager) destinationSpec(ctx context.Context, p *rpc.PointInfo, in api.CloneCreate) (*clone.Set, clone.Spec, error) {
	set, err := s.clonesUp()
	if err == nil {
		err = s.checkPlaces(ctx, s.proc.CertName, in.Places)
	}
	if err != nil {
		return nil, clone.Spec{}, err
	}
	in.Writable = true
	spec, err := s.cloneSpec(in.Group, p, in)
	return set, spec, err
}

// KeepFilling fills a clone in the background, and then calls done. It retries until that succeeds,
// the clone is deleted, or the daemon stops. It does nothing if the clone is already being filled.
func (s *CloneManager) KeepFilling(name string, done func() error) {
	s.fills.begin(name, func(ctx context.Context) error {
		for delay := time.Second; ; delay = min(2*delay, time.Minute) {
			c := s.set.Find(name)
			if c == nil {
				return nil
			}

			err := s.set.Fill(ctx, name, nil)
			if err == nil {
				err = done()
			}
			if errors.Is(ctx.Err(), context.Canceled) {
				return ctx.Err()
			}

			if s.fills.setFailure(name, err); err == nil {
				s.reportFilled(c, "has filled its disks")
				return nil
			}

			s.proc.Log.Warn("cannot fill a clone; trying again", "clone", name, "err", err)
			_ = backoff.Sleep(ctx, delay) // the next attempt notices the end of ctx
		}
	})
}

// Destination describes a clone, or returns nil if there is none of that name.
func (s *CloneManager) Destination(name string) *api.MigrationClone {
	c := s.set.Find(name)
	if c == nil {
		return nil
	}

	described := s.describeClone(c)
	out := &api.MigrationClone{
		Name:   name,
		Node:   s.proc.CertName,
		Filled: described.Filled,
		Done:   described.OwnBytes,
		Error:  described.Error,
	}
	if _, failed := s.fills.state(name); failed != nil && out.Error == "" {
		out.Error = failed.Error()
	}

	for _, v := range described.Volumes {
		out.Total += v.Size
		out.Volumes = append(out.Volumes, api.MigrationCloneVolume{Volume: v.Volume, Place: v.Place, Attach: v.Attach})
	}

	return out
}

// AttachedTo names a host that has attached a volume of a clone, or returns "".
func (s *CloneManager) AttachedTo(name string) string {
	if c := s.set.Find(name); c != nil {
		for _, d := range c.Devices() {
			if who := s.hosts.AttachedTo(d.Name()); who != "" {
				return who
			}
		}
	}
	return ""
}

// Unwritten reports whether a clone exists, and no host can have written to it.
func (s *CloneManager) Unwritten(name string) bool {
	c := s.set.Find(name)
	return c != nil && c.Unwritten()
}

// LostBlocks returns the ranges for which the fill of a clone has found no good copy.
func (s *CloneManager) LostBlocks(name string) api.VolumeRanges {
	if c := s.set.Find(name); c != nil {
		return lostRanges(c)
	}
	return nil
}

// isCutover reports whether a clone is the destination of an instant cutover.
func isCutover(spec *clone.Spec) bool {
	return strings.HasPrefix(spec.Name, api.CutoverClonePrefix) && !spec.ReadOnly
}

// CutoverClone describes the clone of the instant cutover at a point, or returns nil.
func (s *CloneManager) CutoverClone(point ident.Point) *api.MigrationClone {
	set, err := s.clonesUp()
	if err != nil {
		return nil
	}

	for _, c := range set.List() {
		if spec := c.Spec(); isCutover(spec) && spec.Point == point {
			return s.Destination(spec.Name)
		}
	}
	return nil
}

// recordCutoverDisks lets the node find the complete disks of an instant cutover after their clone
// is deleted. It does nothing for other clones.
func (s *CloneManager) recordCutoverDisks(c *clone.Clone) error {
	spec, node := c.Spec(), s.cluster.LocalNode
	if node == nil || !isCutover(spec) || !c.Filled() {
		return nil
	}

	for _, v := range spec.Volumes {
		info, err := os.Stat(v.Place)
		if err != nil { // the operator has moved the file, or the volume has none
			continue
		}

		left := disk.Left{
			ID:     spec.ID,
			Kind:   disk.Raw,
			Place:  v.Place,
			Point:  spec.Point,
			Time:   time.Now().UTC(),
			Filled: true,
		}
		if info.Mode()&os.ModeDevice != 0 {
			left.Kind = disk.Block
		}

		if err := node.StoreLeftDisk(v.ID, left); err != nil {
			return err
		}
	}

	return nil
}
