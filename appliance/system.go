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
	"github.com/weirstor/weir/appliance/wallclock"
	"github.com/weirstor/weir/replicate"
)

// System is one running role: it starts the parts and ends them. Safe for concurrent use; Close is called once.
type System struct {
	proc *process

	adminPort   *adminPort
	clusterNode *clusterNode
	cluster     *cluster
	renewals    *renewals
	groups      *groupSet
	selfReport  *selfReport
	shared      *common

	// The services of the admin API. They exist in every role, also before the start; one that does not apply to the role refuses its calls.
	overview        *overview
	alerting        *alerting
	frontends       *frontends
	gateway         *gateway
	groupControl    *groupControl
	volumes         *volumes
	points          *points
	policies        *policies
	pointReader     *pointReader
	inspector       *inspector
	verifier        *verifier
	standbyDisks    *standbyDisks
	scrubber        *scrubber
	clones          *clones
	pins            *pins
	membership      *membership
	mover           *mover
	migrations      *migrations
	failbackService *failbackService
	failovers       *failovers
	reverts         *reverts
}

// backgroundWorkers is how many locked threads pack, compress and scrub beside the frontends. They are locked to threads
// of low priority, so that a write of a host does not wait until Go takes the processor from them.
const backgroundWorkers = 2

// Start starts a role and returns when its frontends are open. ctx bounds the start only.
func Start(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger) (*System, error) {
	return startWith(ctx, role, cfg, log, newLasting())
}

// lasting is what stays the same when a role starts anew.
type lasting struct {
	token    string // of the admin port
	journal  *admin.Journal
	browsers *auth.Sessions

	ownsProcess bool // nothing else runs in it
}

func newLasting() lasting {
	return lasting{token: runfile.NewToken(), journal: admin.NewJournal(), browsers: auth.NewSessions()}
}

func startWith(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger, l lasting) (*System, error) {
	if err := learnt(role, &cfg); err != nil {
		return nil, err
	}
	if err := check(role, &cfg); err != nil {
		return nil, err
	}
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), runtime.NumCPU()+backgroundWorkers+replicate.Workers()))
	clock, err := wallclock.FromEnvironment(log)
	if err != nil {
		return nil, err
	}
	p, err := newProcess(role, cfg, log, clock, l.journal)
	if err != nil {
		return nil, err
	}
	if l.ownsProcess {
		p.memory.limitRuntime()
		log.Info("memory is bounded", "memory", config.Size(p.memory.total))
	}

	s := newSystem(p, l)
	if err := s.start(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start of the %s: %w", role.Words(), explainStart(cfg, err)), s.Close())
	}
	return s, nil
}

// start starts the parts in the order of the package comment.
func (s *System) start(ctx context.Context) error {
	lock, err := lockFolder(s.proc.cfg.Data)
	if err != nil {
		return err
	}
	s.proc.closing.add("data folder", lock.Close)
	if err := s.proc.takeSockets(); err != nil {
		return err
	}
	for i, d := range s.proc.cfg.Disks {
		if err := s.standbyDisks.checkPlace(d); err != nil {
			return s.proc.cfg.At(fmt.Sprint("disks.", i), err)
		}
	}
	dropUnusableListen(s.proc)
	node, gateway, err := s.certificates()
	if err != nil {
		return err
	}
	if err := s.renewals.start(ctx, node, gateway); err != nil {
		return err
	}
	if err := s.adminPort.start(s.API()); err != nil {
		return err
	}
	if s.proc.role != api.RoleGateway {
		if err := s.clusterNode.start(ctx, node, newNodeClones(s.clones, newNodeAccess(s.frontends), node.Identity.Name), s.adminPort.audit); err != nil {
			return err
		}
	}
	if s.proc.role == api.RoleProvider {
		gateway = node // a node looks at its cluster as itself
	}
	if err := s.cluster.start(gateway, s.clusterNode.raft, s.selfReport); err != nil {
		return err
	}
	s.cluster.onLook(s.policies.tellQuotas())
	s.renewals.keep(s.cluster.client, s.groups.applyModes)
	s.membership.checkReplicas()
	if err := s.clones.start(); err != nil {
		return err
	}
	s.proc.closing.add("points that are read", s.pointReader.close)
	if s.proc.hasGateway() {
		if err := s.gateway.start(ctx); err != nil {
			return err
		}
		s.scrubber.start()
	}
	if err := s.alerting.start(); err != nil {
		return err
	}
	return s.open()
}

// certificates loads what the role needs; role all makes its own.
func (s *System) certificates() (node, gateway *certs.Loaded, err error) {
	dir := CertsDir(s.proc.cfg)
	if s.proc.role == api.RoleAll {
		s.proc.certName = localGateway
		return ownCertificates(dir, s.proc.clock.Now())
	}
	l, err := certs.Open(dir)
	if err != nil {
		return nil, nil, err
	}
	if s.proc.clock.Shifted() {
		l.At(s.proc.clock.Now)
	}
	if s.proc.cfg.Name != "" && s.proc.cfg.Name != l.Identity.Name {
		return nil, nil, s.proc.cfg.At("name", fmt.Errorf("%w: --name is %q and the certificate in %s is of %q", api.ErrInvalid, s.proc.cfg.Name, dir, l.Identity.Name))
	}
	want := certs.Node
	if s.proc.role == api.RoleGateway {
		want = certs.Gateway
	}
	if l.Identity.Role != want {
		return nil, nil, fmt.Errorf("%w: the certificate in %s is of a %s, want a %s", api.ErrInvalid, dir, l.Identity.Role, want)
	}
	s.proc.certName = l.Identity.Name
	return l, l, nil
}

// open opens the frontends, says so, and leaves the run files.
func (s *System) open() error {
	if s.proc.hasGateway() {
		if err := s.frontends.startForVolumes(s.shared); err != nil {
			return err
		}
		s.proc.closing.add("what hosts wait for", s.gateway.release)
	} else if err := s.frontends.startForClones(); err != nil {
		return err
	}
	run, err := s.adminPort.announce()
	if err != nil {
		return err
	}
	s.proc.setPhase(api.HealthOK)
	s.proc.closing.add("run files", func() error {
		s.proc.setPhase(api.HealthStopping)
		run.Withdraw()
		return nil
	})
	s.proc.event("info", "system.ready", fmt.Sprintf("the %s is ready", s.proc.role.Words()))
	return nil
}

// Close ends all parts in the reverse order of their start.
func (s *System) Close() error {
	if s.proc.up() == nil { // after a start that failed, calls stay out: some parts were never opened
		s.proc.setPhase(api.HealthStopping)
	}
	return s.proc.closing.close()
}

// Addresses returns the addresses at which the system listens.
func (s *System) Addresses() api.Addresses { return s.proc.Addresses() }
