package restoremachine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// machine is a protected machine, and the point to which it is restored.
type machine struct {
	name    string
	id      ident.GroupID
	proc    *daemon.Process
	cluster *cluster.Client

	group  *group.Group // nil if the gateway has yet to take the machine over
	source vm.Config    // zero if it has no protector
	status api.Protection
	seen   *rpc.GroupStatus // as the cluster sees it
	info   *rpc.PointInfo
	point  vmrestore.Point
}

// find looks up a machine and a point. It asks the cluster, so that a recent failover is known.
func (s *Service) find(ctx context.Context, name, point, digest string) (m machine, err error) {
	if !s.proc.HasGateway() {
		return m, api.Advise(fmt.Errorf("%w: a provider node cannot overwrite a machine", api.ErrUnsupported), "run the command at the machine's own gateway")
	}
	if point == "" {
		return m, api.At("point", fmt.Errorf("%w: a restore needs a recovery point", api.ErrInvalid))
	}
	if m, err = s.findProtected(name); err != nil {
		return m, err
	}

	err = m.load(ctx, point, digest)
	m.point.Known = s.vms.KnownDomain(m.name)
	return m, err
}

// findProtected returns a machine as far as this gateway knows it.
func (s *Service) findProtected(name string) (m machine, err error) {
	m.group, err = s.groups.Find(name)
	if err == nil {
		m.status, err = s.protections.Protection(m.group.Name)
		if seen, _, _ := m.group.Cluster.LatestOf(m.group.Path.ID()); isAbsentServer(seen) && errors.Is(err, api.ErrNotFound) {
			err = nil // its group has been fetched for its return
		}
	}

	if errors.Is(err, api.ErrNotFound) {
		return m, api.WithAdvice(fmt.Errorf("%w: this gateway does not protect a machine %q", api.ErrNotFound, name),
			api.Step("run the command at the machine's own gateway; for volumes that hosts attach, use", "weir restore GROUP/VOLUME --at POINT"))
	} else if err != nil {
		return m, err
	}

	m.name, m.id, m.proc, m.cluster = m.group.Name, m.group.Path.ID(), s.proc, m.group.Cluster
	m.source, _ = s.vms.Source(m.name)
	return m, nil
}

// findRecorded looks up the machine and the point of a record.
func (s *Service) findRecorded(ctx context.Context, r record) (machine, error) {
	return s.find(ctx, r.Point.Group.String(), r.end(), describe.RPCPoint(rpc.FromPoint(r.Point)).Digest)
}

// load fetches the cluster's view of the machine, and the point.
func (m *machine) load(ctx context.Context, point, digest string) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	c, err := m.cluster.Up()
	if err == nil {
		err = m.refresh(ctx)
	}
	if err == nil {
		m.info, err = cluster.FindExactPoint(ctx, c.Calls, m.id, point, digest)
	}
	if err == nil {
		m.point, err = m.pointOf(ctx, m.info)
	}
	return err
}

func (m machine) pointOf(ctx context.Context, info *rpc.PointInfo) (vmrestore.Point, error) {
	definition, err := m.cluster.Machine(ctx, m.id.UUID[:], info.GetNumber())
	if err != nil {
		return vmrestore.Point{}, err
	}
	p, err := vmrestore.NewPoint(m.cluster.Conn, info, m.name, definition)
	for i, d := range p.Disks {
		p.Disks[i].Name = m.source.Names.InSource(d.Name)
	}
	return p, err
}

func (m *machine) refresh(ctx context.Context) error {
	st, err := m.cluster.Refresh(ctx)
	m.seen = cluster.GroupByID(st, m.id.String())
	return err
}

// checkHere returns an error unless the machine's live place is at this gateway. A restore
// elsewhere would prepare a second copy, and overwrite the writes that a failback must save.
func (m machine) checkHere() error {
	g, record, self := m.group, m.seen.GetMachine(), m.proc.CertName
	switch {
	case describe.Retired(m.seen):
		return describe.CheckNotRetired(m.seen)
	case g == nil: // FindAbandoned has checked the place
	case g.CutoverRunning():
		return gate.Op{Kind: gate.Cutover}.Refusal(g.Name)
	case describe.FailedOver(m.seen) || m.status.State == api.ProtectionPromoted ||
		record.GetLive() != nil && (record.GetProtector() != self || record.GetHome().GetGateway() == self):
		return api.WithAdvice(fmt.Errorf("%w: machine %s has moved to the standby site, so its disks here are not restored", api.ErrConflict, g.Name),
			api.Step("restore it where it runs, or bring it home first; to see how", "weir machine show "+shell.Word(g.Name)))
	case m.seen.GetGatewayName() != self:
		return api.Advise(fmt.Errorf("%w: machine %s now belongs to gateway %s", api.ErrConflict, g.Name, m.seen.GetGatewayName()), "run the command there")
	}

	_, err := m.checkOtherHosts()
	return err
}

// notes returns what an operator must know before a restore in place.
func (m machine) notes() (notes []string) {
	hosts, _ := m.checkOtherHosts() // checkHere returns the error
	if holder := m.seen.GetGatewayName(); holder != m.proc.CertName {
		hosts = append(hosts, holder)
	}
	for _, gateway := range hosts {
		notes = append(notes, "make sure that the VM does not run on the host of gateway "+gateway+", which Weir cannot check")
	}
	if m.status.Ended() {
		notes = append(notes, "the machine's protection was stopped, and the restore does not start it again")
	}
	return notes
}

// target returns the domain that a request restores. foreign reports that only the cluster vouches
// for its UUID, or that it is a copy. Such a domain must not exist yet.
func (s *Service) target(ctx context.Context, m machine, in api.MachineRestore) (t vmrestore.Target, foreign bool, err error) {
	name, c, home := m.name, m.source, m.seen.GetMachine().GetHome()
	if home.GetGateway() != s.proc.CertName {
		home = &rpc.MachineHome{Domain: home.GetDomain()} // its paths are those of another host
	}

	switch {
	case m.status.Kind != api.SourceVM:
		return t, false, api.Advise(fmt.Errorf("%w: machine %s is not a VM on this host", api.ErrInvalid, name), "boot it from a rescue system, and run this command there with --disk")
	case c.QMP != "":
		return t, false, api.WithAdvice(fmt.Errorf("%w: VM %s is not managed by libvirt, so Weir could not keep it from starting during a restore", api.ErrConflict, name),
			api.Step("write its disks to new images with", "weir snapshot export VOLUME@POINT FILE"))
	case in.Libvirt != "" && c.Libvirt != "" && in.Libvirt != c.Libvirt:
		return t, false, api.At("libvirt", api.Advise(fmt.Errorf("%w: machine %s is protected at %s", api.ErrInvalid, name, c.Libvirt), "leave out --libvirt"))
	}

	own := cmp.Or(c.UUID, s.protections.Identities()[name])
	t = vmrestore.Target{
		Libvirt:   cmp.Or(c.Libvirt, in.Libvirt, home.GetLibvirt(), virt.SystemURI),
		UUID:      cmp.Or(own, strings.ReplaceAll(m.point.Definition.UUID, "-", "")),
		Name:      cmp.Or(home.GetDomain(), name),
		Directory: in.Directory,
		Exclude:   c.Exclude,
		Only:      in.OnlyDisks(),
		Confirmed: in.Confirm,
		Returned:  in.As == "" && (m.group == nil || s.vms.AwaitsRestore(name)),
	}

	t.Scratch = cmp.Or(c.Scratch, s.vms.ScratchFor(name, t.Libvirt))
	if in.As != "" { // the same request finds the same copy again
		t.UUID, t.CopyOf, t.Name, t.Exclude = fmt.Sprintf("%.16x", sha256.Sum256([]byte(t.UUID+in.As))), cmp.Or(t.UUID, name), in.As, nil
	}

	if t.Directory == "" && (in.As != "" || len(m.point.Definition.Domain) == 0) { // a complete domain names its own images
		if d, err := vm.Look(ctx, vm.Config{Libvirt: t.Libvirt, UUID: t.UUID}); err == nil && d.State == vm.Missing { // the plan reports an error
			t.Directory = imageDirectory(home)
		}
	}

	return t, own == "" || in.As != "", s.checkTarget(t)
}

// imageDirectory returns the directory of the first image that a machine had at home, if that still
// exists.
func imageDirectory(home *rpc.MachineHome) string {
	for _, d := range home.GetDisks() {
		dir := filepath.Dir(d.GetPath())
		if _, err := os.Stat(dir); err == nil && filepath.IsAbs(dir) && !strings.HasPrefix(dir+"/", "/dev/") {
			return dir
		}
	}
	return ""
}

func (s *Service) checkTarget(t vmrestore.Target) error {
	switch {
	case len(t.Name) > 128 || strings.ContainsFunc(t.Name, func(r rune) bool { return r == '/' || unicode.IsControl(r) }):
		return api.At("as", fmt.Errorf("%w: %.80q cannot be the name of a VM", api.ErrInvalid, t.Name))
	case t.Directory == "":
		return nil
	case !filepath.IsAbs(t.Directory):
		return api.At("directory", fmt.Errorf("%w: %q is not an absolute path", api.ErrInvalid, t.Directory))
	}
	return s.proc.CheckOutsideData(config.Disk{Kind: "raw", Place: t.Directory})
}

// describe returns the part of a result that depends only on the point.
func (m machine) describe(ctx context.Context, dryRun bool) (out api.MachineRestored, err error) {
	out = api.MachineRestored{
		Machine: m.name,
		Point:   describe.RPCPoint(m.point.ID),
		Time:    time.Unix(0, m.info.GetTime()).UTC(),
		DryRun:  dryRun,
	}

	suspect := m.status.Suspect
	if m.group == nil {
		suspect = m.cluster.SuspectPoints(ctx, m.id.UUID[:])
	}
	if api.IsSuspect(suspect, out.Time) {
		out.Notes = append(out.Notes, "a later comparison has found an untracked change, so this point may differ from what the machine had")
	}

	out.Lost, err = pointdev.LostInVolumes(ctx, m.cluster.Calls, m.info)
	return out, err
}

// undoName returns an unused name for the snapshot that precedes a restore.
func (m machine) undoName(ctx context.Context) string {
	for at := m.proc.Clock.Now().Local(); ; at = at.Add(time.Second) {
		name := at.Format("before-restore-20060102-150405")
		if m.group == nil || !errors.Is(m.group.CheckPointNameFree(ctx, m.id, name), api.ErrConflict) {
			return name
		}
	}
}

// newest returns the machine's newest recovery point.
func (m machine) newest(ctx context.Context) (*rpc.PointInfo, error) {
	p, err := cluster.NewestPointWhere(ctx, m.cluster.Calls, m.id, func(p *rpc.PointInfo) bool {
		return cluster.IsReadable(p) && !rpc.AllPartial(p.GetVolumes())
	})
	if errors.Is(err, api.ErrNotFound) {
		return m.info, nil
	}
	return p, err
}

// newestPoint returns the machine at its newest recovery point.
func (m machine) newestPoint(ctx context.Context) (vmrestore.Point, error) {
	info, err := m.newest(ctx)
	if err != nil {
		return vmrestore.Point{}, err
	}
	return m.pointOf(ctx, info)
}
