package failbackservice

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/protect/vm/vmservice"
	"github.com/weirstor/weir/appliance/seed/seedservice"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

// Components are the other parts of the daemon that a failback uses.
type Components struct {
	Proc    *daemon.Process
	Cluster *cluster.Client
	Pins    *cluster.Pinner

	// At a node:
	Gate  *gate.Gate // shared with the failovers of all groups
	Plans interface {
		StartOrder(ctx context.Context, plan string, only api.Selection) ([]api.RunMachine, error)
		MovesOf(gateway string) (plans []string)
		CheckPlan(ctx context.Context, plan string) (api.PlanStatus, error)
	}
	Failovers interface {
		Failovers(ctx context.Context) ([]api.Failover, error)
	}
	Clones interface {
		Clones(ctx context.Context) ([]api.Clone, error)
		AttachedTo(name string) string
		DeleteClone(ctx context.Context, name string, force bool) error
	}

	// At a gateway:
	Seeds        *seedservice.Service
	AnnounceMove func(plan string) // planned moves share the poll for failbacks

	Groups interface {
		Serving() []*group.Group
		Named(name string) *group.Entry
		All() []*group.Entry
		Find(name string) (*group.Group, error)
	}
	Gateway interface {
		CreateGroup(ctx context.Context, in api.GroupCreate) (api.Group, error)
		DecideGroup(ctx context.Context, group string, a api.GroupAct) (api.GroupDecision, error)
		DropGroup(ctx context.Context, name string, keep bool) error
	}
	Returns interface {
		StartFailback(ctx context.Context, group string, in api.FailbackStart) (api.Failback, error)
	}
	Protections interface {
		Identities() map[string]string
		Protection(machine string) (api.Protection, error)
	}
	VMs interface {
		Source(machine string) (vm.Config, bool)
		Home(machine string) *rpc.MachineHome
		ScratchFor(machine, libvirt string) string
		KnownDomain(machine string) string
		StartReturned(ctx context.Context, c vm.Config, disks map[string]vm.Written, states map[string]leaf.State) error
		AllowStart(ctx context.Context, machine string) error
		Adopt(ctx context.Context, a vmservice.Adoption, report func(api.Progress)) (api.Protection, error)
		Drop(ctx context.Context, machine string) error
	}
}

// Manager implements admin.FailbackRuns. It is safe for concurrent use.
type Manager struct {
	c           Components
	coordinator *failback.Coordinator // used at a node
	gateway     *failback.Gateway     // used at a gateway
	images      *images               // likewise
	readiness   *readiness            // likewise
	agent       *failback.Agent
}

// New returns a Manager that does no task until Start.
func New(c Components) *Manager {
	home := &images{Components: c, copies: map[string]*copyState{}}
	s := &Manager{
		c:         c,
		images:    home,
		readiness: &readiness{images: home, results: map[string]dryRun{}},
		coordinator: &failback.Coordinator{
			Store:    raftStore{c.Cluster},
			Observer: observer{c.Cluster},
			Event:    c.Proc.Event,
		},
		gateway: &failback.Gateway{
			Permits:        permitFiles{c},
			Images:         home,
			Guests:         guests{c},
			HomeVolumes:    homeVolumes{c},
			StandbyVolumes: standbyVolumes{c},
		},
	}

	execute := s.gateway.Execute
	if s.atNode() {
		execute = nodeTasks{c}.execute
		c.Gate.Watch(s.unfinishedAtNode)
	}

	s.agent = failback.NewAgent(s.exchange, func(ctx context.Context, o failback.Order, report func(api.Progress)) (failback.Result, error) {
		result, err := execute(ctx, o, report)
		if o.Served && o.Role == failback.AtStandby {
			standbyVolumes{c}.describe(o.Group, &result)
		}
		if err == nil && o.Task != failback.Follow {
			c.Proc.Event("info", "failback.task", fmt.Sprintf("failback %s has finished the task %s for %s", o.Failback, o.Task, o.Subject()))
		}
		return result, err
	})

	return s
}

func (s *Manager) atNode() bool { return s.c.Proc.Role == api.RoleProvider }

// Start resumes this daemon's tasks. All components must have started.
func (s *Manager) Start() {
	if s.c.Proc.Role == api.RoleAll {
		return
	}

	s.c.Proc.Closers.Run("failbacks", func(ctx context.Context) {
		s.agent.Run(ctx)
		s.images.closeAll()
	})

	if s.atNode() {
		s.c.Proc.Closers.Run("grants of failed-over VMs", nodeTasks{s.c}.grantFailedOver)
		s.c.Proc.Closers.Run("returns of servers", nodeTasks{s.c}.assistServers)
	} else {
		s.c.Proc.Closers.Every("dry runs of failbacks", readinessPoll, s.readiness.poll)
	}
}

func (s *Manager) up() error {
	if s.c.Proc.Role == api.RoleAll {
		return fmt.Errorf("%w: a failback needs two sites, with daemons that weir gateway and weir provider have started", api.ErrUnsupported)
	}
	return s.c.Proc.CheckStarted()
}

// exchange is this daemon's failback.Exchanger.
func (s *Manager) exchange(ctx context.Context, in failback.Report) (state failback.State, _ error) {
	if err := s.up(); err != nil {
		return state, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.ElectionGrace)
	defer cancel()

	if s.atNode() {
		return s.coordinator.Exchange(ctx, failback.Caller{Name: s.c.Proc.CertName, Node: true}, in)
	}

	in.Volumes = true
	report, err := json.Marshal(in)
	if err != nil {
		return state, err
	}

	reply, err := rpc.NewPlansClient(s.c.Cluster.Conn).ExchangeFailbacks(ctx, &rpc.ExchangeFailbacksRequest{Gateway: s.c.Proc.CertName, Report: report})
	for _, plan := range reply.GetMoves() {
		s.c.AnnounceMove(plan)
	}

	if err != nil || len(reply.GetState()) == 0 {
		return state, apierr.FromCluster(err)
	}

	err = json.Unmarshal(reply.GetState(), &state)
	s.c.useLocalNames(state.Orders)
	return state, err
}

// ExchangeFailbacks implements raftstore.PlanMover. The node's port has checked the gateway's name.
func (s *Manager) ExchangeFailbacks(ctx context.Context, in *rpc.ExchangeFailbacksRequest) (*rpc.ExchangeFailbacksReply, error) {
	if !s.atNode() {
		return &rpc.ExchangeFailbacksReply{}, nil
	}
	if err := s.up(); err != nil {
		return nil, apierr.ToRPC(err)
	}

	report, err := readReport(in)
	if err != nil {
		return nil, err
	}

	state, err := s.coordinator.Exchange(ctx, failback.Caller{Name: in.GetGateway()}, report)
	if err != nil {
		return nil, apierr.ToRPC(err)
	}

	text, err := json.Marshal(state)
	return &rpc.ExchangeFailbacksReply{State: text, Moves: s.c.Plans.MovesOf(in.GetGateway())}, err
}

// readReport decodes a gateway's report.
func readReport(in *rpc.ExchangeFailbacksRequest) (report failback.Report, _ error) {
	if err := json.Unmarshal(in.GetReport(), &report); err != nil {
		return report, fmt.Errorf("%w: the report of a failback: %w", rpc.ErrBadRequest, err)
	}
	return report, nil
}

// FailbackRuns implements admin.FailbackRuns.
func (s *Manager) FailbackRuns(ctx context.Context) ([]api.FailbackRun, error) {
	list, err := s.currentRuns(ctx)
	runs := slices.Clone(list)
	for i, run := range runs {
		runs[i] = s.withDetachSteps(run)
		runs[i].Notes = s.stayingNotes(run)
	}
	return runs, err
}

func (s *Manager) currentRuns(ctx context.Context) ([]api.FailbackRun, error) {
	if runs, current := s.agent.Runs(); s.c.Proc.Role == api.RoleAll || !s.atNode() && current && slices.ContainsFunc(runs, unfinished) {
		return runs, nil // a client that follows them costs the link nothing
	}
	state, err := s.exchange(ctx, failback.Report{})
	return state.Runs, s.adviseAlone(err)
}

func unfinished(r api.FailbackRun) bool { return r.Ended.IsZero() }

// find sends a report, and returns the latest failback of a scope with this daemon's orders in it.
func (s *Manager) find(ctx context.Context, scope api.FailbackScope, report failback.Report) (api.FailbackRun, []failback.Order, error) {
	state, err := s.exchange(ctx, report)
	if err != nil {
		return api.FailbackRun{}, nil, s.adviseAlone(err)
	}
	run, err := scope.Find(state.Runs)
	return run, slices.DeleteFunc(state.Orders, func(o failback.Order) bool { return o.Failback != run.ID }), err
}

func (s *Manager) checkRequest(scope api.FailbackScope) error {
	if (scope.Plan == "") == (scope.Machine == "") {
		return fmt.Errorf("%w: give either a machine or a plan", api.ErrInvalid)
	}
	return s.up()
}

// RequestFailback implements admin.FailbackRuns.
func (s *Manager) RequestFailback(ctx context.Context, in api.FailbackRequest) (api.FailbackRun, error) {
	if err := s.checkRequest(in.FailbackScope); err != nil {
		return api.FailbackRun{}, err
	}
	if !in.All() && (in.Plan == "" || !s.atNode()) {
		return api.FailbackRun{}, fmt.Errorf("%w: give --host and --machine only at the provider node, and together with --plan", api.ErrInvalid)
	}
	if in.Lost {
		return s.takeFromLost(ctx, in)
	}
	if in.Reclaim != "" {
		return s.reclaim(ctx, in)
	}
	defer s.agent.Retry()

	request := s.authorize
	if s.atNode() {
		request = s.begin
	}

	run, err := request(ctx, in)
	return s.withDetachSteps(run), err
}

// CancelFailback implements admin.FailbackRuns.
func (s *Manager) CancelFailback(ctx context.Context, in api.FailbackCancel) (api.FailbackRun, error) {
	if err := s.checkRequest(in.FailbackScope); err != nil {
		return api.FailbackRun{}, err
	}
	if in.Force && !s.atNode() {
		return api.FailbackRun{}, fmt.Errorf("%w: only a provider node can give up a failback with --force", api.ErrInvalid)
	}
	defer s.agent.Retry()

	run, _, err := s.find(ctx, in.FailbackScope, failback.Report{})
	if err == nil && in.Force {
		err = s.coordinator.Abandon(ctx, run.ID)
	}
	if err == nil {
		run, _, err = s.find(ctx, in.FailbackScope, failback.Report{Cancel: run.ID})
	}
	return run, err
}

func groupID(text string) (ident.GroupID, error) {
	id, err := ident.ParseUUID(text)
	return ident.GroupID{UUID: id}, err
}

// point returns a group's point by its name or number, or its head for api.LatestPoint, even if a
// snapshot has that name. digest may be empty.
func (c Components) point(ctx context.Context, group, name, digest string) (*rpc.PointInfo, error) {
	id, err := groupID(group)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	if name == api.LatestPoint {
		return cluster.NewestPoint(ctx, c.Cluster.Calls, id)
	}
	return cluster.FindExactPoint(ctx, c.Cluster.Calls, id, name, digest)
}

// record returns the leader's record of a group's machine.
func (c Components) record(ctx context.Context, group string) (*rpc.MachineRecord, error) {
	id, err := groupID(group)
	if err != nil {
		return nil, err
	}
	return c.Cluster.MachineRecord(ctx, id)
}

// checkAtHome returns an error unless a machine lives on the host of a gateway. A forced failover
// may have followed the switch.
func (c Components) checkAtHome(ctx context.Context, group, gateway string) error {
	m, err := c.record(ctx, group)
	otherHome := m.GetHome() != nil && m.GetHome().GetGateway() != gateway // attached volumes need not have a record
	if err == nil && (m.GetLive() != nil || otherHome) {
		return fmt.Errorf("%w: machine %s no longer lives at gateway %s; to give the failback up, run it at a node with --cancel --force", api.ErrConflict, m.GetName(), gateway)
	}
	return err
}
