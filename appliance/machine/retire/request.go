package retire

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/machineservice"
	"github.com/weirstor/weir/appliance/protect/protectservice"
	"github.com/weirstor/weir/appliance/protect/vm/vmservice"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Service implements admin.Retirements. The cluster holds all of its state.
type Service struct {
	Proc     *daemon.Process
	Cluster  *cluster.Client
	Gate     *gate.Gate // the node's
	Machines *machineservice.Service

	Groups      *group.Set
	Protections *protectservice.Service
	VMs         *vmservice.Service
	DropCopy    func(context.Context, *group.Entry) error
}

// rememberedMax is the number of retired machines that the record of a host lists.
const rememberedMax = 512

// Start begins this daemon's share of all retirements.
func (s *Service) Start() {
	if s.Cluster.LocalNode != nil {
		s.Proc.Closers.Every("space of retired machines", cluster.PollInterval, (&sweeper{Service: s, retryAt: map[ident.GroupID]time.Time{}}).sweep)
	}
	if s.Proc.HasGateway() {
		s.Proc.Closers.Every("copies of retired machines", cluster.PollInterval, s.dropCopies)
	}
}

// machine is the group of a machine, with a connection that has the rights of a node even in a
// daemon that is also a gateway.
type machine struct {
	*rpc.GroupStatus
	cluster.Records
	id ident.GroupID
}

func (s *Service) asNode(ctx context.Context, g *rpc.GroupStatus, do func(context.Context, machine) error) error {
	id, err := rpc.ToGroup(g.GetGroup())
	if err != nil {
		return err
	}

	conn, err := raftstore.DialAs(s.Cluster.LocalNode)
	if err != nil {
		return err
	}
	defer conn.Close()

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	return do(ctx, machine{g, cluster.Records{Calls: rpc.NewProviderClient(conn)}, id})
}

// request runs an operator's request for the named machine.
func (s *Service) request(ctx context.Context, name string, do func(context.Context, machine) error) error {
	if _, err := s.Cluster.Up(); err != nil {
		return err
	}

	if s.Cluster.LocalNode == nil {
		return api.Advise(fmt.Errorf("%w: a gateway cannot decide when the recovery points of a machine are deleted", api.ErrForbidden),
			"run the command on a provider node")
	}

	st, err := s.Cluster.Refresh(ctx)
	if err != nil {
		return err
	}

	found, err := s.Machines.MachineStatus(name)
	if err != nil {
		return err
	}

	g := cluster.GroupByID(st, found.GroupID)
	if g.GetMachine().GetKind() == "" && !describe.Retired(g) {
		return fmt.Errorf("%w: the cluster does not know %s as a protected machine", api.ErrConflict, name)
	}

	ctx, end, err := s.Gate.Begin(ctx, gate.Op{Kind: gate.Retire, Subject: found.GroupID, Target: found.Name})
	if err != nil {
		return err
	}
	defer end()

	err = s.asNode(ctx, g, do)
	_, _ = s.Cluster.Refresh(ctx) // after a failure, the status shows the change with the next poll
	return err
}

// RetireMachine implements admin.Retirements.
func (s *Service) RetireMachine(ctx context.Context, name string, in api.MachineRetire) (out api.Retirement, err error) {
	err = s.request(ctx, name, func(ctx context.Context, m machine) error {
		mark := func(r *rpc.MachineRecord) error { return m.mark(r, in.KeepDays, s.Proc.Clock.Now()) }
		record := proto.CloneOf(m.GetMachine())
		if err := mark(record); err != nil {
			return err
		}

		disks, err := m.standbyDisks(ctx)
		if out = m.describe(record, disks); err != nil || in.DryRun {
			return err
		}
		if err := noreturn.Pass(ctx); err != nil {
			return err
		}
		if _, err := m.ChangeMachine(ctx, m.id, mark); err != nil {
			return err
		}

		s.Proc.EventsOf(m.GetName())("info", "machine.retired", fmt.Sprintf("machine %s was retired; its recovery points are kept until %s",
			out.Machine, api.TimeText(out.FreeAt)))
		return m.noteAtHosts(ctx, true)
	})
	return out, err
}

// CancelRetirement implements admin.Retirements.
func (s *Service) CancelRetirement(ctx context.Context, name string) error {
	return s.request(ctx, name, func(ctx context.Context, m machine) error {
		if !describe.Retired(m.GroupStatus) {
			return api.Advise(fmt.Errorf("%w: machine %s is not retired", api.ErrConflict, name), "%s",
				api.Step("if a retired machine has the same name, give its group_id from", "weir machine list --json"))
		}

		if err := noreturn.Pass(ctx); err != nil {
			return err
		}
		if err := m.noteAtHosts(ctx, false); err != nil {
			return err
		}

		_, err := m.ChangeMachine(ctx, m.id, func(r *rpc.MachineRecord) error {
			if disks := r.GetRetirement().GetDisks(); len(disks) > 0 {
				return api.Advise(fmt.Errorf("%w: node %s is deleting the standby disks of machine %s", api.ErrConflict, disks[0].GetNode(), name), "try again in a moment")
			}
			r.Retirement, r.Sightings = nil, nil // the settings in a sighting would make an adoption assume that the standby disks exist
			return nil
		})
		if err == nil {
			s.Proc.EventsOf(m.GetName())("info", "machine.retired", "the retirement of machine "+m.GetMachine().GetName()+" was canceled")
		}
		return err
	})
}

// mark adds the retirement to a record, or changes its duration.
func (m machine) mark(r *rpc.MachineRecord, keepDays *uint32, now time.Time) error {
	locked := max(m.GetKept().GetMinimumDays(), m.GetKept().GetLockDays())
	if r.Retirement == nil {
		if err := m.checkIdle(r); err != nil {
			return err
		}
		r.Retirement = &rpc.Retirement{Since: now.UnixNano(), KeepDays: max(locked, api.RetiredDays)}
	}

	switch {
	case keepDays == nil:
	case *keepDays > meta.MaxLockDays:
		return api.At("keep_days", fmt.Errorf("%w: the points can be kept for at most %d days", api.ErrInvalid, meta.MaxLockDays))
	case *keepDays < locked:
		return api.At("keep_days", api.Advise(fmt.Errorf("%w: the recovery points of machine %s are locked for %d days", api.ErrConflict, r.GetName(), locked),
			"keep them at least that long"))
	default:
		r.Retirement.KeepDays = *keepDays
	}

	return nil
}

// checkIdle refuses a machine that depends on the standby site. The operations of a gateway count
// only while it is online, because the machines of a lost host must be retirable.
func (m machine) checkIdle(r *rpc.MachineRecord) error {
	online := m.GetContact().GetState() == string(contact.Online)
	switch {
	case describe.AwayAfterFailover(r) && r.GetLive().GetRunning():
		return api.Advise(fmt.Errorf("%w: machine %s was failed over, and is running at %s", api.ErrConflict, r.GetName(), describe.LivePlace(r).Text()),
			"shut it down or fail it back first")
	case online && describe.Writer(r) != "":
		return api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, describe.HalfWritten(r)), "%s", describe.HalfWrittenAction(r))
	case online && m.GetContact().GetPolicy().GetMigrating():
		return api.Advise(fmt.Errorf("%w: machine %s is being moved", api.ErrConflict, r.GetName()), "%s",
			api.Step("to cancel that, run on "+m.GetGatewayName(), "weir migrate abort --group "+shell.Word(m.GetName())))
	}

	return nil
}

// noteAtHosts adds the group to the records of the hosts that may have a copy, or removes it.
func (m machine) noteAtHosts(ctx context.Context, retired bool) error {
	for _, gateway := range slices.Compact([]string{m.GetGatewayName(), m.GetMachine().GetHome().GetGateway()}) {
		_, err := m.ChangeHost(ctx, rights.Gateway, gateway, func(h *rpc.HostRecord) error {
			if i := slices.Index(h.Retired, m.id.String()); retired && i < 0 {
				h.Retired = append(h.Retired[max(0, len(h.Retired)+1-rememberedMax):], m.id.String())
			} else if !retired && i >= 0 {
				h.Retired = slices.Delete(h.Retired, i, i+1)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}

	return nil
}

func (m machine) standbyDisks(ctx context.Context) (disks []*rpc.Disk, _ error) {
	r, err := m.Calls.Disks(ctx, &rpc.DisksRequest{Group: m.GetGroup()})
	for _, d := range r.GetDisks() {
		disks = append(disks, d.GetDisk())
	}
	return disks, apierr.FromCluster(err)
}

// deletes reports whether the file of a standby disk is deleted. After a fence, a failover or a
// cutover may hand it out at any time.
func (m machine) deletes(r *rpc.MachineRecord, d *rpc.Disk) bool {
	return d.GetKind() == string(disk.Raw) && r.GetLive() == nil && !describe.HasLeft(m.GroupStatus)
}

func (m machine) describe(r *rpc.MachineRecord, disks []*rpc.Disk) api.Retirement {
	out := api.Retirement{
		Machine:  r.GetName(),
		VMName:   describe.VMName(r),
		GroupID:  m.id.String(),
		Gateway:  m.GetGatewayName(),
		Points:   m.GetPoints(),
		Bytes:    int64(m.GetHeldBytes()),
		KeepDays: r.Retirement.KeepDays,
		FreeAt:   describe.FreeAt(r.Retirement),
	}

	for _, d := range disks {
		if place := d.GetNode() + ":" + d.GetPlace(); m.deletes(r, d) {
			out.DeletedDisks = append(out.DeletedDisks, place)
		} else {
			out.KeptDisks = append(out.KeptDisks, place)
		}
	}

	for _, p := range append([]*rpc.MachinePlace{r.GetLive()}, r.GetFormer()...) {
		for _, d := range p.GetDisks() {
			if place := d.GetNode() + ":" + d.GetPath(); !slices.Contains(out.DeletedDisks, place) && !slices.Contains(out.KeptDisks, place) {
				out.KeptDisks = append(out.KeptDisks, place)
			}
		}
	}

	slices.Sort(out.DeletedDisks)
	return out
}
