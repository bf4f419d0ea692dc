package planservice

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/plans/planrun"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/rpc"
)

// Clones is the part of clones.CloneManager that this package uses.
type Clones interface {
	Clones(ctx context.Context) ([]api.Clone, error)
	CreateClone(ctx context.Context, c api.CloneCreate) (api.Clone, error)
	DeleteClone(ctx context.Context, name string, force bool) error
}

// Failovers is the part of failover.Coordinator that this package uses.
type Failovers interface {
	Failovers(ctx context.Context) ([]api.Failover, error)
	FailoverGroups(ctx context.Context, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error)
	FenceToServe(ctx context.Context, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error)
	ServeMoved(ctx context.Context, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error)
	GroupsAt(ctx context.Context, gateway string) ([]string, []api.AttachedHost, error)
}

// Machines returns the definition of a group's machine at a point.
type Machines interface {
	At(ctx context.Context, p *rpc.PointInfo) (api.Machine, error)
	ReadPart(p *rpc.PointInfo, volume string) ([]byte, error)
}

// hypervisorChecker is the part of planrun.Engine that only looks at the hypervisors.
type hypervisorChecker interface {
	Check(ctx context.Context, plan api.RecoveryPlan, definitions map[string]api.MachineDefinition) api.Readiness
	CheckNetworks(ctx context.Context, plan api.RecoveryPlan, definitions map[string]api.MachineDefinition) (problems []string)
	CheckFiles(ctx context.Context, files []planrun.StandbyFile) api.Readiness
	NotRunning(ctx context.Context, run api.Run) (groupIDs []string)
}

// Service implements admin.Plans, admin.Runs, admin.PlanCutovers and raftstore.PlanMover. It is
// safe for concurrent use.
type Service struct {
	proc        *daemon.Process
	cluster     Cluster
	clones      Clones
	failovers   Failovers
	machines    Machines
	gate        *gate.Gate // shared by all groups
	store       store
	hypervisors hypervisorChecker
	space       func(path string) reserve.Space

	setting sync.Mutex // serializes SetPlan, which compares a plan with the others
	trials  fileTrials
	workers workerSet
	wake    chan struct{} // makes the loop look at the runs at once
}

// New returns a Service that executes no run until Start.
func New(p *daemon.Process, c Cluster, clones Clones, failovers Failovers, machines Machines, operations *gate.Gate) *Service {
	s := &Service{
		proc:      p,
		cluster:   c,
		clones:    clones,
		failovers: failovers,
		machines:  machines,
		gate:      operations,
		store:     store{cluster: c},
		wake:      make(chan struct{}, 1),
	}

	s.hypervisors, s.space = s.engine(nil), reserve.Measure
	return s
}

// Start resumes this node's runs, and starts its schedules. Call it after the NBD server has
// started, so that runs are interrupted before their disks disappear.
func (s *Service) Start() {
	if s.proc.Role == api.RoleProvider {
		s.proc.Closers.Run("runs of recovery plans", s.supervise)
		s.proc.Closers.Every("schedules of recovery plans", tick, s.runSchedules)
		s.proc.Closers.Every("planned moves", tick, s.watchMoves)
		s.proc.Closers.Run("readiness of recovery plans", s.maintain)
	}
}

// up returns an error unless this process can serve plans.
func (s *Service) up() error {
	if s.proc.Role != api.RoleProvider {
		return api.Advise(fmt.Errorf("%w: recovery plans are kept at the provider nodes", api.ErrUnsupported), "run the command on a node that weir provider has started")
	}
	return s.cluster.Up()
}

func (s *Service) node() string { return s.proc.CertName }

// engine returns an engine for the node's hypervisors. w is nil if it only checks readiness.
func (s *Service) engine(w *worker) *planrun.Engine {
	e := &planrun.Engine{Hypervisors: map[string]string{}}
	if w != nil {
		e.Store, e.Site = w, w
		e.Volumes = w
	}
	for name, h := range s.proc.Config.Hypervisors {
		e.Hypervisors[name] = h.Libvirt
	}
	return e
}
