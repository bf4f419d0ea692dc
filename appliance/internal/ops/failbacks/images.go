package failbacks

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/vms"
	"github.com/weirstor/weir/appliance/recovery/failback"
	"github.com/weirstor/weir/appliance/transfer/vmrestore"
	"github.com/weirstor/weir/replicate/rpc"
)

// images implements failback.Images.
type images struct {
	Components

	mu    sync.Mutex
	unpin map[string]func() // by group, for the point that the images have
}

// imageRecord is the content of images.json.
type imageRecord struct {
	Stamp  string           `json:"stamp,omitempty"` // of the images whose unsent writes were saved
	Synced vmrestore.Result `json:"synced,omitzero"`
}

func targetOf(d failback.Domain) vmrestore.Target {
	return vmrestore.Target{Libvirt: d.Libvirt, UUID: d.UUID, Name: d.Name, Directory: d.Dir, Exclude: d.Exclude}
}

func (c Components) content(ctx context.Context, machine string, info *rpc.PointInfo) (vmrestore.Point, error) {
	definition, err := c.Cluster.Machine(ctx, info.GetPoint().GetGroup(), info.GetNumber())
	if err != nil {
		return vmrestore.Point{}, err
	}
	return vmrestore.NewPoint(c.Cluster.Conn, info, machine, definition)
}

// checkStale returns an error unless the machine lives at the standby site, and this gateway does not protect the domain.
func (c Components) checkStale(ctx context.Context, group string, d failback.Domain) error {
	for name, identity := range c.Protections.Identities() {
		if identity != d.UUID {
			continue
		}
		if p, err := c.Protections.Protection(name); err != nil {
			return err
		} else if !p.Ended() {
			return fmt.Errorf("%w: this gateway still protects the VM as machine %s, so it is not overwritten", api.ErrConflict, name)
		}
	}
	m, err := c.record(ctx, group)
	if err == nil && m.GetLive() == nil {
		return fmt.Errorf("%w: machine %s does not run at the standby site, so it is not overwritten", api.ErrConflict, m.GetName())
	}
	return err
}

func (s *images) Save(ctx context.Context, p failback.Permit, snapshot string, report func(api.Progress)) (unsent api.UnsentWrites, _ error) {
	if err := s.checkStale(ctx, p.Group, p.Domain); err != nil {
		return unsent, err
	}
	info, err := s.point(ctx, p.Group, snapshot, "")
	if err != nil {
		return unsent, err
	}
	base, err := s.content(ctx, p.Machine, info)
	if err != nil {
		return unsent, err
	}
	target := targetOf(p.Domain)
	plan, err := vmrestore.Inspect(ctx, target, base)
	if err == nil && plan.Running {
		if err = vmrestore.Stop(ctx, target, 0); err == nil {
			plan, err = vmrestore.Inspect(ctx, target, base)
		}
	}
	if err != nil || plan.Guarded {
		return p.Unsent, err
	}
	if err := store(s.Proc, p.Group, imagesFile, imageRecord{Stamp: plan.Stamp}); err != nil || plan.Missing {
		return unsent, err
	}
	saved, err := vmrestore.SaveDifferences(ctx, target, base, "unsent-"+p.Failback, report)
	for _, overlay := range saved {
		unsent = api.UnsentWrites{Bytes: unsent.Bytes + overlay.Bytes, Files: append(unsent.Files, overlay.File), Snapshot: snapshot}
	}
	return unsent, err
}

func (s *images) Sync(ctx context.Context, p failback.Permit, point api.Point, report func(api.Progress)) error {
	name := api.LatestPoint
	if point.Digest != "" {
		name = fmt.Sprint(point.End)
	}
	r, err := load[imageRecord](s.Proc, p.Group, imagesFile)
	if err != nil {
		return err
	}
	info, err := s.point(ctx, p.Group, name, point.Digest)
	if err != nil || point.Digest == "" && describe.RPCPoint(info.GetPoint()) == describe.Point(r.Synced.Point) {
		return err
	}
	if err := s.checkStale(ctx, p.Group, p.Domain); err != nil {
		return err
	}
	if !p.Domain.Create || !r.Synced.Point.IsZero() { // Sync would create it, for example on the other host of a pair
		if _, err := domainOf(p.Domain).Describe(ctx); err != nil {
			return err
		}
	}
	content, err := s.content(ctx, p.Machine, info)
	if err != nil {
		return err
	}
	unpin, err := s.Pins.Pin(ctx, "the failback of "+p.Machine, info.GetPoint())
	if err != nil {
		return err
	}
	r.Synced, err = vmrestore.Sync(ctx, targetOf(p.Domain), content, vmrestore.Options{Since: r.Synced, Stamp: r.Stamp, Progress: report})
	if err != nil {
		unpin()
		return err
	}
	s.replacePin(p.Group, unpin)
	return store(s.Proc, p.Group, imagesFile, r)
}

// replacePin releases a group's earlier pin. unpin may be nil.
func (s *images) replacePin(group string, unpin func()) {
	s.mu.Lock()
	earlier := s.unpin[group]
	s.unpin[group] = unpin
	s.mu.Unlock()
	if earlier != nil {
		earlier()
	}
}

func (s *images) Release(ctx context.Context, p failback.Permit, run bool) error {
	if err := s.checkAtHome(ctx, p.Group, s.Proc.CertName); err != nil {
		return err
	}
	if err := vmrestore.Release(ctx, targetOf(p.Domain)); err != nil {
		return err
	}
	if p.Domain.Create && p.Domain.Autostart {
		if err := domainOf(p.Domain).SetAutostart(ctx, true); err != nil {
			return err
		}
	}
	if err := s.VMs.AllowStart(ctx, p.Machine); err != nil || !run {
		return err
	}
	return domainOf(p.Domain).Start(ctx)
}

func (s *images) Adopt(ctx context.Context, p failback.Permit, report func(api.Progress)) error {
	s.Unpin(p)
	if err := s.checkAtHome(ctx, p.Group, s.Proc.CertName); err != nil {
		return err
	}
	id, err := groupID(p.Group)
	if err != nil {
		return err
	}
	domain, err := domainOf(p.Domain).Describe(ctx)
	if err != nil {
		return err
	}
	// If the images were lost, the gateway's old copy is the only place that may have unsent writes.
	adoption := vms.Adoption{Group: id, VM: api.VMProtect{Name: domain.Name, Libvirt: p.Domain.Libvirt}, Discard: !p.Domain.Create}
	if _, err = s.VMs.Adopt(ctx, adoption, report); err == nil {
		_, err = s.newPoint(ctx, p)
	}
	return err
}

func (s *images) Unpin(p failback.Permit) { s.replacePin(p.Group, nil) }
