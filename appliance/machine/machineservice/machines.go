package machineservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// commitWait is how long SetMachine waits for the provider before it reports the definition as
// pending.
const commitWait = 5 * time.Second

// Service implements admin.Machines.
type Service struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  Groups

	// These are set before Start.
	Plans       func() []api.PlanSummary
	Protections Protections
	Unprotected func() []api.UnprotectedVM
	Home        func(group string) *rpc.MachineHome            // describes a protected VM of this host without blocking, or returns nil
	Failback    func(groupID string) (reason, next, at string) // the reason is empty unless the machine is in a failback

	lastKnown atomic.Pointer[rpc.StatusReply]
	suspect   atomic.Pointer[map[string]suspectAt] // by group; filled only at a node
}

// Protections is the part of protectservice.Service that this package uses.
type Protections interface {
	Protection(name string) (api.Protection, error)
	Identities() map[string]string
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	All() []*group.Entry
	Serving() []*group.Group
	Find(name string) (*group.Group, error)
	ID(ctx context.Context, name string) (ident.GroupID, string, error)
}

// New returns the service of a gateway or a node.
func New(p *daemon.Process, c *cluster.Client, groups Groups) *Service {
	s := &Service{proc: p, cluster: c, groups: groups}
	s.suspect.Store(&map[string]suspectAt{})
	return s
}

// Machine implements admin.Machines.
func (s *Service) Machine(ctx context.Context, in api.MachineRequest) (api.Machine, error) {
	if in.Point == "" && s.proc.HasGateway() {
		g, err := s.groups.Find(in.Group)
		if err != nil {
			return api.Machine{}, err
		}
		return present(ctx, g), nil
	}

	if _, err := s.cluster.Up(); err != nil {
		return api.Machine{}, err
	}

	name, point, err := s.find(ctx, in)
	if err != nil {
		return api.Machine{}, err
	}

	m, err := s.At(ctx, point)
	m.Group = name
	return m, err
}

// find returns the name of the requested group, and the requested point.
func (s *Service) find(ctx context.Context, in api.MachineRequest) (string, *rpc.PointInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	id, name, err := s.groups.ID(ctx, in.Group)
	if err != nil {
		return "", nil, err
	}

	if in.Point != "" {
		p, err := cluster.FindExactPoint(ctx, s.cluster.Calls, id, in.Point, in.Digest)
		return name, p, err
	}

	p, err := cluster.NewestReadablePoint(ctx, s.cluster.Calls, id)
	if errors.Is(err, api.ErrNotFound) {
		return "", nil, fmt.Errorf("%w: group %s has no recovery point yet", api.ErrNotFound, name)
	}
	return name, p, err
}

// At returns the machine of a recovery point, without the name of its group. The definition is
// valid, and uses exactly the point's complete volumes.
func (s *Service) At(ctx context.Context, p *rpc.PointInfo) (api.Machine, error) {
	stored, err := s.cluster.Machine(ctx, p.GetPoint().GetGroup(), p.GetNumber())
	if err != nil {
		return api.Machine{}, err
	}

	m := api.Machine{GroupID: describe.UUID(p.GetPoint().GetGroup()), Point: describe.RPCPoint(p.GetPoint())}
	m.Point.Time = time.Unix(0, p.GetTime())
	if api.IsSuspect(s.cluster.SuspectPoints(ctx, p.GetPoint().GetGroup()), m.Point.Time) {
		m.Notes = append(m.Notes, api.SuspectText)
	}

	var volumes []volume
	for _, v := range p.GetVolumes() {
		if v.GetPartial() {
			m.Notes = append(m.Notes, fmt.Sprintf("the first sync of volume %q was not complete at this point", v.GetName()))
			continue
		}
		d, err := pointdev.At(s.cluster.Calls, p, v.GetName(), fmt.Sprint(p.GetPoint().GetEnd()))
		if err != nil {
			return api.Machine{}, err
		}
		volumes = append(volumes, volume{v.GetName(), d})
	}

	kind := cluster.GroupByID(s.knownStatus(ctx), m.GroupID).GetMachine().GetKind()
	s.checkWhole(ctx, &m, p, kind, stored)
	fill(ctx, &m, kind, stored, volumes)
	m.Definition = forCopy(kind, m.Definition)
	return m, ctx.Err()
}

// knownStatus returns the cluster's status, which may be outdated, or nil if the cluster has never
// answered.
func (s *Service) knownStatus(ctx context.Context) *rpc.StatusReply {
	st, _, _ := s.cluster.Latest()
	if st == nil {
		st, _ = s.cluster.Refresh(ctx)
	}
	return cmp.Or(st, s.lastKnown.Load())
}

// present returns the machine of a gateway's group as it is now.
func present(ctx context.Context, g *group.Group) api.Machine {
	stored, pending, err := g.Machine(ctx)
	m := api.Machine{Group: g.Name, GroupID: g.Path.ID().String(), Pending: pending}
	if err != nil {
		m.Notes = append(m.Notes, fmt.Sprintf("the provider may have a definition, but does not answer: %v", err))
	}

	var volumes []volume
	for _, v := range g.Path.Volumes() {
		volumes = append(volumes, volume{v.Name(), v})
	}

	seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
	fill(ctx, &m, seen.GetMachine().GetKind(), stored, volumes)
	m.Definition = forCopy(seen.GetMachine().GetKind(), m.Definition)
	return m
}

type volume struct {
	name   string
	device target.Device
}

func (v volume) describe() machinedef.Volume {
	return machinedef.Volume{Name: v.name, Size: v.device.Size(), BlockSize: v.device.BlockSize()}
}

// fill sets the definition of m from its stored form, or else from the partitions of the volumes.
func fill(ctx context.Context, m *api.Machine, kind string, stored []byte, volumes []volume) {
	def, err := machinedef.Decode(stored)
	if m.Source = api.MachineStored; err != nil {
		if m.Source = api.MachineDetected; len(stored) > 0 {
			m.Notes = append(m.Notes, fmt.Sprintf("the stored definition is ignored: %v", err))
		}
		var note string
		def, note = machinedef.Detect(readTables(ctx, m, volumes))
		m.Notes = append(m.Notes, note)
	}

	var described []machinedef.Volume
	for _, v := range volumes {
		described = append(described, v.describe())
	}

	fitted, notes := machinedef.Fit(def, described)
	m.Definition, m.Notes = fitted, append(m.Notes, notes...)

	// The order of the disks in an imported file says nothing about booting.
	unordered := !slices.ContainsFunc(fitted.Disks, func(d api.MachineDisk) bool { return d.Boot != 0 })
	if kind == "" && m.Source == api.MachineStored && len(fitted.Disks) > 1 && unordered {
		var disks []volume
		for _, d := range fitted.Disks {
			disks = append(disks, volumes[slices.IndexFunc(volumes, func(v volume) bool { return v.name == d.Volume })])
		}
		m.Definition = machinedef.ChooseBootDisk(fitted, readTables(ctx, m, disks))
	}
}

func readTables(ctx context.Context, m *api.Machine, volumes []volume) (disks []machinedef.Partitioned) {
	for _, v := range volumes[:min(len(volumes), machinedef.DisksMax)] {
		if ctx.Err() != nil {
			break
		}

		t, err := layout.ReadTable(pointdev.NewReadAhead(v.device), v.device.Size())
		if err != nil {
			m.Notes = append(m.Notes, fmt.Sprintf("the partitions of volume %q cannot be read: %v", v.name, err))
		}

		disks = append(disks, machinedef.Partitioned{
			Volume:     v.describe(),
			Types:      t.Types,
			GPT:        t.GPT,
			SectorSize: t.SectorSize,
			BootCode:   t.BootCode,
			Active:     t.Active,
		})
	}

	return disks
}

// SetMachine implements admin.Machines.
func (s *Service) SetMachine(ctx context.Context, name string, def api.MachineDefinition) (api.Machine, error) {
	if !s.proc.HasGateway() {
		return api.Machine{}, api.Advise(fmt.Errorf("%w: a machine definition is set at the gateway that has the group", api.ErrUnsupported),
			"to start a machine here with other hardware, use the flags of weir migrate domain, or edit the XML that it prints")
	}

	g, err := s.groups.Find(name)
	if err != nil {
		return api.Machine{}, err
	}
	if err := cmp.Or(g.CheckWritable(), g.CheckOrdinary("be given a definition: each round stores that of the source"), machinedef.Validate(def)); err != nil {
		return api.Machine{}, err
	}
	if err := checkVolumes(g, def); err != nil {
		return api.Machine{}, err
	}

	end, err := g.SealMachine(ctx, def)
	if err != nil {
		return api.Machine{}, err
	}

	g.Event("info", "machine.set", fmt.Sprintf("group %s has a new machine definition", g.Name))
	if g.Shipper != nil {
		waiting, cancel := context.WithTimeout(ctx, commitWait)
		defer cancel()
		_, _ = g.AwaitCommit(waiting, end, func(api.Progress) {}) // the result says whether it is pending
	}

	return present(ctx, g), nil
}

// checkVolumes refuses a definition that names a volume which the group does not have, because that
// is probably a typing error.
func checkVolumes(g *group.Group, def api.MachineDefinition) error {
	var have []string
	for _, v := range g.Path.Volumes() {
		have = append(have, v.Name())
	}
	for _, d := range append(slices.Clone(def.Disks), api.MachineDisk{Volume: def.UEFIVariables}) {
		if d.Volume != "" && !slices.Contains(have, d.Volume) {
			return fmt.Errorf("%w: group %s has no volume %q; its volumes are: %s", api.ErrInvalid, g.Name, d.Volume, api.ShortList(have, 16))
		}
	}
	return nil
}
