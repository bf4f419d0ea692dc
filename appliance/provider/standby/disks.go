package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// DiskManager adds, verifies, repairs and detaches standby disks. The cluster holds all of its
// state.
type DiskManager struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  Groups
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	Volume(name string) (*group.Group, *intercept.Volume, error)
	VolumeAt(d config.Disk) string
	Volumes() (out []*intercept.Volume)
}

// New returns the service for standby disks.
func New(p *daemon.Process, c *cluster.Client, groups Groups) *DiskManager {
	return &DiskManager{proc: p, cluster: c, groups: groups}
}

// Disks implements admin.Disks.
func (s *DiskManager) Disks(ctx context.Context) ([]api.Disk, error) {
	c, err := s.cluster.Up()
	if err != nil {
		return nil, err
	}
	disks, err := c.Disks(ctx, nil)
	if s.proc.HasGateway() {
		disks = cluster.OwnDisks(disks, s.groups.Volumes())
	}
	return disks, err
}

// AddDisk implements admin.Disks.
func (s *DiskManager) AddDisk(ctx context.Context, in api.DiskAdd) (api.Disk, error) {
	if !s.proc.HasGateway() {
		return s.addAtNode(ctx, in)
	}

	g, v, err := s.groups.Volume(in.Volume)
	if err != nil {
		return api.Disk{}, err
	}
	if g.Shipper == nil {
		return api.Disk{}, fmt.Errorf("%w: replication is off", api.ErrUnavailable)
	}

	d := config.Disk{Volume: v.Name(), Kind: in.Kind, Place: in.Place, Node: in.Node, Policy: in.Policy}
	if d.Kind != "nbd" && d.Place != "" && !filepath.IsAbs(d.Place) {
		return api.Disk{}, api.Advise(fmt.Errorf("%w: %q is not an absolute path", api.ErrInvalid, d.Place),
			"give the absolute path on the node that has the disk")
	}

	if err := daemon.CheckDisk(&d, s.proc.Role == api.RoleAll); err != nil {
		return api.Disk{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if err := s.CheckPlace(d); err != nil {
		return api.Disk{}, err
	}
	if err := s.cluster.CheckReachable(ctx); err != nil {
		return api.Disk{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
	defer cancel()

	before, _ := s.Disks(ctx) // without the list, the event may be repeated
	added, err := g.Disks.Add(ctx, d, disk.Written)
	if err == nil {
		err = s.cluster.AwaitDiskOpened(ctx, added, g.Path.ID())
	}
	if err != nil {
		return api.Disk{}, err
	}

	if !slices.ContainsFunc(before, func(have api.Disk) bool { return have.ID == added }) {
		g.Event("info", "disk.added", fmt.Sprintf("standby disk %s %s was added for volume %s", d.Kind, d.Place, d.Volume))
	}
	return s.find(ctx, added)
}

func (s *DiskManager) find(ctx context.Context, id string) (api.Disk, error) {
	disks, err := s.Disks(ctx)
	if err != nil {
		return api.Disk{}, err
	}
	for _, have := range disks {
		if have.ID == id {
			return have, nil
		}
	}
	return api.Disk{}, fmt.Errorf("%w: disk %s", api.ErrNotFound, id)
}

// VerifyDisk implements admin.Disks.
func (s *DiskManager) VerifyDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskReport, error) {
	disks, err := s.Disks(ctx)
	if err != nil {
		return api.DiskReport{}, err
	}
	for _, d := range disks {
		if d.ID == id {
			return s.cluster.VerifyDisk(ctx, d, report)
		}
	}
	return api.DiskReport{}, fmt.Errorf("%w: disk %q", api.ErrNotFound, id)
}

// detachTimeout bounds detaching a disk, which waits for a running update of the disk.
const detachTimeout = 30 * time.Second

// DetachDisk implements admin.Disks.
func (s *DiskManager) DetachDisk(ctx context.Context, id string, force bool) error {
	c, err := s.cluster.Up()
	if err != nil {
		return err
	}

	u, err := ident.ParseUUID(id)
	if err != nil {
		return fmt.Errorf("%w: disk %q", api.ErrNotFound, id)
	}
	if err := c.CheckReachable(ctx); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, detachTimeout)
	defer cancel()

	name := diskName(c, id)
	r, err := c.Calls.RemoveDisk(ctx, &rpc.RemoveDiskRequest{Id: u[:], Force: force})
	if errors.Is(err, rpc.ErrInUse) {
		return api.WithAdvice(apierr.FromCluster(err),
			api.Step("to see its state, run", "weir disk list"),
			api.Step("to detach it with its current content, run", "weir disk detach "+shell.Word(id)+" --force"))
	}

	return s.cluster.DetachResult(name, r, err)
}

// diskName returns a disk's path for messages, or its ID if the cached status lacks the disk.
func diskName(c *cluster.Client, id string) string {
	_, disks, _ := c.Latest()
	for _, d := range disks {
		if describe.UUID(d.GetDisk().GetId()) == id {
			return d.GetDisk().GetPlace()
		}
	}
	return id
}

// CheckPlace refuses a disk that is the volume itself or lies inside the data directory. Paths on
// other machines are checked there.
func (s *DiskManager) CheckPlace(d config.Disk) error {
	frontends := strings.Split(cmp.Or(s.proc.Addresses().NBDListeners, s.proc.Config.NBD), ",") // configured disks are checked before the frontends are open
	if d.Kind == "nbd" && slices.ContainsFunc(frontends, func(own string) bool { return ownExport(d, strings.TrimSpace(own)) }) {
		return api.Advise(fmt.Errorf("%w: %s is volume %s itself, and would be overwritten with its own earlier content", api.ErrInvalid, d.Place, d.Volume),
			"name an export of another server")
	}

	if s.proc.Role != api.RoleAll || d.Kind == "nbd" {
		return nil
	}
	if v := s.groups.VolumeAt(d); v != "" {
		return api.Advise(fmt.Errorf("%w: %s is volume %s itself", api.ErrInvalid, d.Place, v), "name another file")
	}
	return s.proc.CheckOutsideData(d)
}

// ownExport reports whether d is the NBD export of its own volume, at the server that listens on
// own, given as HOST:PORT.
func ownExport(d config.Disk, own string) bool {
	u, err := url.Parse(d.Place)
	host, port, ownErr := net.SplitHostPort(own)
	if err != nil || ownErr != nil || strings.TrimPrefix(u.Path, "/") != d.Volume || cmp.Or(u.Port(), nbdPort) != port {
		return false
	}
	at, asked := net.ParseIP(host), net.ParseIP(u.Hostname())
	here := u.Hostname() == "localhost" || asked != nil && asked.IsLoopback()
	return u.Hostname() == host || at != nil && (here && at.IsLoopback() || at.IsUnspecified() && (here || ownAddress(asked)))
}

// ownAddress reports whether a network interface of this machine has the address ip.
func ownAddress(ip net.IP) bool {
	all, _ := net.InterfaceAddrs() // after an error, only loopback counts as local
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip)
	})
}

// nbdPort is the default port of an NBD URI.
const nbdPort = "10809"

// RepairDisk implements admin.DiskRepairer.
func (s *DiskManager) RepairDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskRepair, error) {
	disks, err := s.Disks(ctx)
	if err != nil {
		return api.DiskRepair{}, err
	}
	for _, d := range disks {
		if d.ID == id {
			return s.repairDisk(ctx, d, report)
		}
	}
	return api.DiskRepair{}, fmt.Errorf("%w: disk %q", api.ErrNotFound, id)
}

func (s *DiskManager) repairDisk(ctx context.Context, d api.Disk, report func(api.Progress)) (api.DiskRepair, error) {
	id, err := ident.ParseUUID(d.ID)
	if err != nil {
		return api.DiskRepair{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	report(api.Progress{What: "comparing and repairing disk " + d.Place, Unit: "bytes"})
	r, err := rpc.NewPointsClient(s.cluster.Conn).RepairDisk(ctx, &rpc.VerifyDiskRequest{Id: id[:]})
	if err != nil {
		return api.DiskRepair{}, apierr.FromCluster(err)
	}

	out := api.DiskRepair{Found: describe.DiskReport(d, r.GetFound()), Saved: r.GetSaved()}
	if r.GetAfter() != nil {
		after := describe.DiskReport(d, r.GetAfter())
		out.After = &after
	}

	if n := len(out.Found.Differ); n > 0 && out.Saved != "" { // lost blocks differ too, but are not saved
		s.proc.Event("warning", "disk.repaired", fmt.Sprintf("disk %s differed from its point in %s, and was repaired; the old content is in %s on node %s",
			d.Place, english.Plural(n, "range", ""), out.Saved, d.Node))
	}

	return out, nil
}
