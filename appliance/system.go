package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/failback/failbackservice"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/failover"
	"github.com/weirstor/weir/appliance/failover/serving"
	"github.com/weirstor/weir/appliance/gateway"
	"github.com/weirstor/weir/appliance/gateway/frontend"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/volumes"
	"github.com/weirstor/weir/appliance/gateway/volumes/regroup"
	"github.com/weirstor/weir/appliance/integrity/scrub"
	"github.com/weirstor/weir/appliance/integrity/verify"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/daemon/adminport"
	"github.com/weirstor/weir/appliance/internal/daemon/wallclock"
	"github.com/weirstor/weir/appliance/machine/machineservice"
	"github.com/weirstor/weir/appliance/machine/retire"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/appliance/monitor"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/appliance/pair/pairservice"
	"github.com/weirstor/weir/appliance/plans/planservice"
	"github.com/weirstor/weir/appliance/points"
	"github.com/weirstor/weir/appliance/points/clones"
	"github.com/weirstor/weir/appliance/points/inspect"
	"github.com/weirstor/weir/appliance/points/nodequery"
	"github.com/weirstor/weir/appliance/protect/protectservice"
	"github.com/weirstor/weir/appliance/protect/vm/vmservice"
	"github.com/weirstor/weir/appliance/provider/clustersettings"
	"github.com/weirstor/weir/appliance/provider/membership"
	"github.com/weirstor/weir/appliance/provider/node"
	"github.com/weirstor/weir/appliance/provider/standby"
	"github.com/weirstor/weir/appliance/restore/restoremachine"
	"github.com/weirstor/weir/appliance/restore/revert"
	"github.com/weirstor/weir/appliance/seed/seedservice"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/replicate"
)

// System is one running role. It starts and closes the components. It is safe for concurrent use,
// but Close must be called only once.
type System struct {
	proc *daemon.Process

	adminPort   *adminport.Port
	clusterNode *node.Node
	seeds       *seedservice.Service
	cluster     *cluster.Client
	renewals    *cluster.Renewer
	groups      *group.Set
	selfReport  *group.SelfReport
	shared      *group.Shared

	clusterSettings *clustersettings.Mirror

	// The services of the admin API. They exist in every role, also before the start; one that does
	// not apply to the role refuses its calls.
	overview        *monitor.Overview
	alerting        *monitor.Alerter
	frontends       *frontend.Servers
	gateway         *gateway.Gateway
	groupControl    *gateway.Settings
	volumes         *volumes.Service
	protections     *protectservice.Service
	vms             *vmservice.Service
	restores        *restoremachine.Service
	points          *points.Catalog
	scheduler       *points.Scheduler
	policies        *points.Policies
	pointReader     *points.Reader
	inspector       *inspect.Inspector
	queries         *nodequery.Server
	verifier        *verify.Verifier
	standbyDisks    *standby.DiskManager
	scrubber        *scrub.Scrubber
	clones          *clones.CloneManager
	machines        *machineservice.Service
	pins            *cluster.Pinner
	membership      *membership.Membership
	regrouper       *regroup.Service
	migrations      *migration.Migrator
	failbackService *restoregroup.FailbackService
	failovers       *failover.Coordinator
	plans           *planservice.Service
	failbacks       *failbackservice.Manager
	planMover       *migration.PlanMover
	retirements     *retire.Service
	reverts         *revert.Handler
	pair            *pairservice.Service
}

// backgroundWorkers is the number of goroutines that pack, compress and scrub alongside the
// frontends. They are locked to low-priority threads, so that a host's write does not have to wait
// for Go to preempt them.
const backgroundWorkers = 2

// Start starts a role and returns when its frontends are open. ctx bounds the start only.
func Start(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger) (*System, error) {
	return startWith(ctx, role, cfg, log, newRestartState())
}

// restartState is the state that survives a restart of the role within one process.
type restartState struct {
	token    string // of the admin port
	eventLog *admin.EventLog
	browsers *auth.Sessions
	storage  Storage

	ownsProcess bool // nothing else runs in this process

	// Set only by Run for the role gateway, which also locks the data directory:
	supervisor *pair.Supervisor
	turn       *pair.Turn
}

func newRestartState() restartState {
	return restartState{token: runfile.NewToken(), eventLog: admin.NewEventLog(), browsers: auth.NewSessions()}
}

func startWith(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger, l restartState) (*System, error) {
	if err := applyLearnedAddresses(role, &cfg); err != nil {
		return nil, err
	}
	if err := check(role, &cfg); err != nil {
		return nil, err
	}
	if err := checkPairStart(role, cfg, l); err != nil {
		return nil, err
	}

	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), runtime.NumCPU()+backgroundWorkers+replicate.Workers()))
	clock, err := wallclock.FromEnvironment(log)
	if err != nil {
		return nil, err
	}

	p, err := daemon.NewProcess(role, cfg, log, clock, l.eventLog)
	if err != nil {
		return nil, err
	}

	p.Files = durable.On(l.storage.FS)
	p.SetInPair(l.storage.InPair)

	if l.supervisor != nil {
		p.Ballot, p.BeforeReply, p.ServiceAddress = l.supervisor.Ballot, l.supervisor.AwaitLease, l.turn.Address
		if l.turn.InPair {
			p.MayReplicate = l.turn.Started()
		}
		if !l.turn.Primary {
			p.Secondary = secondaryRefusal(l.turn.Address)
		}
	}

	warnAboutSettings(p)
	if l.ownsProcess {
		p.Memory.LimitRuntime()
		log.Info("memory limit set", "memory", config.Size(p.Memory.Total))
	}

	s := newSystem(p, l)
	if err := s.startAs(ctx, l); err != nil {
		return nil, errors.Join(startError(role, cfg, err), s.Close())
	}
	return s, nil
}

func startError(role api.Role, cfg config.Config, err error) error {
	return fmt.Errorf("start of the %s: %w", role.Words(), explainStart(cfg, err))
}

// startAs starts the components that the role and the turn require.
func (s *System) startAs(ctx context.Context, l restartState) error {
	if l.supervisor == nil {
		lock, err := daemon.LockDataDir(s.proc.Config.Data)
		if err != nil {
			return err
		}
		s.proc.Closers.Add("data directory", lock.Close)
	}

	s.proc.ReserveForRecords()
	if l.supervisor != nil && !l.turn.Primary {
		return s.startSecondary()
	}
	return s.start(ctx, l)
}

// start starts the components in the order that the package comment gives.
func (s *System) start(ctx context.Context, l restartState) error {
	if err := s.proc.TakeSockets(); err != nil {
		return err
	}

	for i, d := range s.proc.Config.Disks {
		if err := s.standbyDisks.CheckPlace(d); err != nil {
			return s.proc.Config.At(fmt.Sprint("disks.", i), err)
		}
	}

	node.DropUnusableListen(s.proc)
	if err := node.RepairOwnCertificates(s.proc); err != nil {
		return err
	}

	node, gateway, err := s.certificates()
	if err != nil {
		return err
	}
	if err := s.renewals.Start(ctx, node, gateway); err != nil {
		return err
	}
	if err := s.adminPort.Start(s.API()); err != nil {
		return err
	}

	s.seeds.Start()
	if s.proc.Role != api.RoleGateway {
		if err := s.clusterNode.Start(ctx, node, clones.NewNodeService(s.clones, frontend.NewNodeAccess(s.frontends), node.Identity.Name), s.adminPort.Audit); err != nil {
			return err
		}
	}

	if s.proc.Role == api.RoleProvider {
		gateway = node // a node polls the cluster with its own certificate
	}
	if err := s.cluster.Start(gateway, s.clusterNode.Raft, s.selfReport); err != nil {
		return err
	}

	if s.proc.Role != api.RoleGateway {
		asNode, err := s.cluster.AsNode(node)
		if err != nil {
			return err
		}
		s.queries.Start(asNode)
		s.proc.Closers.Add("queries of gateways", s.queries.Close)
	}

	s.cluster.OnPoll(s.policies.QuotaWatcher())
	s.renewals.RunInBackground(s.cluster.Conn, s.groups.ApplyModes)
	s.membership.CheckReplicas()

	if err := s.clones.Start(); err != nil {
		return err
	}

	s.failovers.ResumeFills()
	s.proc.Closers.Add("points that are read", s.pointReader.Close)

	if s.proc.HasGateway() {
		if err := s.gateway.Start(ctx); err != nil {
			return err
		}
		if err := s.checkGroupsOpened(l); err != nil {
			return err
		}
		if err := s.vms.Start(); err != nil {
			return err
		}

		s.proc.Closers.Run("space for local copies", s.protections.WatchSpace)
		s.volumes.StartTrafficLog()
		s.restores.Start()
		s.scrubber.Start()
		s.proc.Closers.Run("snapshot schedules", s.scheduler.Run)
	}

	if err := s.alerting.Start(); err != nil {
		return err
	}
	return s.open(l)
}

// certificates loads the role's certificates. Role all creates its own.
func (s *System) certificates() (node, gateway *certs.Loaded, err error) {
	dir := daemon.CertsDir(s.proc.Config)
	if s.proc.Role == api.RoleAll {
		s.proc.CertName = daemon.LocalGateway
		node, gateway, err = daemon.OwnCertificates(dir, s.proc.Clock.Now())
		if err == nil && s.proc.Clock.Shifted() {
			node.At(s.proc.Clock.Now)
			gateway.At(s.proc.Clock.Now)
		}
		return node, gateway, err
	}

	l, err := certs.Open(dir)
	if err != nil {
		return nil, nil, err
	}
	if s.proc.Clock.Shifted() {
		l.At(s.proc.Clock.Now)
	}
	if s.proc.Config.Name != "" && s.proc.Config.Name != l.Identity.Name {
		return nil, nil, s.proc.Config.At("name", fmt.Errorf("%w: --name is %q, but the certificate in %s is for %q", api.ErrInvalid, s.proc.Config.Name, dir, l.Identity.Name))
	}

	want := certs.Node
	if s.proc.Role == api.RoleGateway {
		want = certs.Gateway
	}
	if l.Identity.Role != want {
		return nil, nil, fmt.Errorf("%w: the certificate in %s is for a %s, want a %s", api.ErrInvalid, dir, l.Identity.Role, want)
	}

	s.proc.CertName = l.Identity.Name
	return l, l, nil
}

// open opens the frontends, writes the run files, and publishes that the system is ready.
func (s *System) open(l restartState) error {
	if s.proc.HasGateway() {
		if err := s.frontends.StartForVolumes(s.shared); err != nil {
			return err
		}
		s.proc.Closers.Add("what hosts wait for", s.gateway.Release)
	} else if err := s.frontends.StartForClones(); err != nil {
		return err
	}

	s.machines.Start()
	s.retirements.Start()
	s.failovers.Watch()
	s.plans.Start()
	s.proc.Closers.Every("copy of the cluster's settings", cluster.PollInterval, s.clusterSettings.Sync)

	if err := s.adminPort.Announce(); err != nil {
		return err
	}

	if l.supervisor != nil {
		if err := l.supervisor.Started(l.turn, pairedGateway{s}); err != nil {
			s.adminPort.Withdraw()
			return err
		}
	}

	s.proc.SetPhase(api.HealthOK)
	s.proc.Closers.Run("cutovers of planned moves", s.planMover.Serve)
	s.failbacks.Start()

	orders := &serving.Agent{
		Proc:      s.proc,
		Cluster:   s.cluster,
		Groups:    s.groups,
		Shared:    s.shared,
		Gateway:   s.gateway,
		VMs:       s.vms,
		Frontends: s.frontends,
	}

	orders.Start()
	s.proc.Closers.Add("run files", func() error {
		s.proc.SetPhase(api.HealthStopping)
		s.adminPort.Withdraw()
		return nil
	})

	s.proc.Event("info", "system.ready", fmt.Sprintf("weir (%s) is ready", s.proc.Role.Words()))
	return nil
}

// Close closes all components in the reverse order of their start.
func (s *System) Close() error {
	if s.proc.CheckStarted() == nil { // after a failed start, API calls must stay refused, because some components were never opened
		s.proc.SetPhase(api.HealthStopping)
	}
	return s.proc.Closers.Close()
}

// Addresses returns the addresses at which the system listens.
func (s *System) Addresses() api.Addresses { return s.proc.Addresses() }
