package failbackservice

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/protect/vm/vmservice"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// images implements failback.Images.
type images struct {
	Components

	mu     sync.Mutex
	copies map[string]*copyState // by group
}

func (c Components) targetOf(p failback.Permit) vmrestore.Target {
	d := p.Domain
	return vmrestore.Target{
		Libvirt:     d.Libvirt,
		UUID:        d.UUID,
		Name:        d.Name,
		Directory:   d.Dir,
		Exclude:     d.Exclude,
		Confirmed:   d.Confirmed,
		Scratch:     c.VMs.ScratchFor(p.Machine, d.Libvirt),
		ForFailback: true,
	}
}

func (c Components) contentAt(ctx context.Context, p failback.Permit, point string) (vmrestore.Point, error) {
	info, err := c.point(ctx, p.Group, point, "")
	if err != nil {
		return vmrestore.Point{}, err
	}
	return c.content(ctx, p.Machine, info)
}

func (c Components) content(ctx context.Context, machine string, info *rpc.PointInfo) (vmrestore.Point, error) {
	definition, err := c.Cluster.Machine(ctx, info.GetPoint().GetGroup(), info.GetNumber())
	if err != nil {
		return vmrestore.Point{}, err
	}
	point, err := vmrestore.NewPoint(c.Cluster.Conn, info, machine, definition)
	point.Known = c.VMs.KnownDomain(machine)
	return point, err
}

// errStillProtected usually means that the gateway has not learned of the failover yet.
var errStillProtected = fmt.Errorf("%w: this gateway still protects the VM", api.ErrConflict)

// checkStale returns an error unless the machine lives at the standby site, and this gateway does
// not protect the domain. Otherwise it returns the result of checkAlone.
func (c Components) checkStale(ctx context.Context, group string, d failback.Domain) (sighted int64, _ error) {
	for name, identity := range c.Protections.Identities() {
		if identity != d.UUID {
			continue
		}
		if p, err := c.Protections.Protection(name); err != nil {
			return 0, err
		} else if !p.Ended() {
			return 0, fmt.Errorf("%w as machine %s, so it is not overwritten", errStillProtected, name)
		}
	}

	m, err := c.record(ctx, group)
	if err != nil {
		return 0, err
	}
	if m.GetLive() == nil {
		return 0, fmt.Errorf("%w: machine %s does not run at the standby site, so it is not overwritten", api.ErrConflict, m.GetName())
	}
	return c.checkAlone(m, d)
}

// checkAlone returns an error while another host may be using the images of a domain. sighted
// changes whenever one has used them.
func (c Components) checkAlone(m *rpc.MachineRecord, d failback.Domain) (sighted int64, _ error) {
	if d.Create {
		return 0, nil
	}
	active, sighted := describe.RanElsewhere(m, c.Proc.CertName)
	if active != "" {
		return 0, api.WithAdvice(fmt.Errorf("%w: the outdated VM of machine %s is running or paused at gateway %s, possibly on the same disks", api.ErrConflict, m.GetName(), active),
			api.Steps(api.Step("power it off on that host", "virsh destroy "+shell.Word(d.Name)),
				api.Step("if that host is lost, take it out of its site", "weir cluster site SITE GATEWAY --remove"),
				"then repeat the failback at the node"))
	}
	return sighted, nil
}

func (s *images) Release(ctx context.Context, p failback.Permit, run bool) error {
	if err := s.checkAtHome(ctx, p.Group, s.Proc.CertName); err != nil {
		return err
	}

	disks, states := s.copyOf(p.Group).finish()
	if err := s.clearMark(ctx, p); err != nil {
		return err
	}
	if err := vmrestore.Release(ctx, s.targetOf(p)); err != nil {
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

	return s.VMs.StartReturned(ctx, vm.Config{
		Libvirt: p.Domain.Libvirt,
		UUID:    p.Domain.UUID,
		Exclude: p.Domain.Exclude,
	}, disks, states)
}

func (s *images) Retract(ctx context.Context, p failback.Permit) (running bool, _ error) {
	s.copyOf(p.Group).close()
	r, _ := load[imageRecord](s.Proc, p.Group, imagesFile) // without it, the images count as changed
	return vmrestore.Retract(ctx, s.targetOf(p), r.Latest)
}

func (s *images) Adopt(ctx context.Context, p failback.Permit, report func(api.Progress)) error {
	s.Unpin(p)
	if err := cmp.Or(s.forget(p), s.checkAtHome(ctx, p.Group, s.Proc.CertName)); err != nil {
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

	done, err := vmrestore.Expose(ctx, s.targetOf(p))
	if err != nil {
		return err
	}
	defer done()

	// If the images were lost, the gateway's old copy is the only place that may have unsent
	// writes.
	adoption := vmservice.Adoption{
		Group:   id,
		VM:      api.VMProtect{Name: domain.Name, Libvirt: p.Domain.Libvirt},
		Discard: !p.Domain.Create,
	}

	if _, err = s.VMs.Adopt(ctx, adoption, report); err == nil {
		_, err = s.newPoint(ctx, p)
	}
	return err
}

func (s *images) Unpin(p failback.Permit) {
	state := s.copyOf(p.Group)
	state.close()
	state.replacePin(nil)
}
