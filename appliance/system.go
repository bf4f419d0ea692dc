package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/wallclock"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/replicate"
)

// System is one running role. Its methods are safe for concurrent use; Close is called once.
type System struct {
	role    api.Role
	name    string
	cfg     config.Config
	log     *slog.Logger
	token   string // of the admin port
	journal *admin.Journal
	started time.Time
	clock   *wallclock.Clock
	closing closing
	failed  chan error // a part has ended without which the role can not go on

	provider *raftstore.Node // nil in role gateway
	gateway  *gateway        // nil in role provider
	cluster  *cluster        // the provider cluster as seen by RPC
	alerts   *alerting       // who is told what is wrong; nil while it starts
	clones   *clone.Set      // points that are served
	fills    *fills          // of clones, in the background
	readers  readers         // pins of work that reads points
	readings readings        // points that are read over the admin port
	files    rememberedFiles // files of the point that is looked at
	sessions *auth.Sessions
	audit    *audit.Log // of the admin port; nil without
	renewals *renewals
	setup    string                    // where the first user is made, with the setup token; empty when there are users
	served   doors                     // of a provider, for its clones
	web      *doorTLS                  // certificate of the admin port; nil without TLS
	sockets  map[string][]net.Listener // of a service manager, by name, not used yet

	mu struct {
		sync.Mutex
		phase     string        // api.HealthStarting, HealthOK or HealthStopping
		opening   string        // what is being done while it starts; "": parts are opened
		progress  *api.Progress // of it; not changed once it is here
		addresses api.Addresses
		run       *runfile.Announcement
	}
}

// backgroundWorkers is how many locked threads pack, compress and scrub beside the doors. They are locked to threads
// of low priority, so that a write of a host does not wait until Go takes the processor from them.
const backgroundWorkers = 2

// Start starts a role and returns when its doors are open. ctx bounds the start only.
func Start(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger) (*System, error) {
	return startWith(ctx, role, cfg, log, newLasting())
}

// lasting is what stays the same when a role starts anew.
type lasting struct {
	token    string // of the admin port
	journal  *admin.Journal
	sessions *auth.Sessions
}

func newLasting() lasting {
	return lasting{runfile.NewToken(), admin.NewJournal(), auth.NewSessions()}
}

func startWith(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger, l lasting) (*System, error) {
	if err := learnt(role, &cfg); err != nil {
		return nil, err
	}
	if err := check(role, &cfg); err != nil {
		return nil, err
	}
	warnings, err := vetSettings(role, &cfg)
	if err != nil {
		return nil, err
	}
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), runtime.NumCPU()+backgroundWorkers+replicate.Workers()))
	clock, err := wallclock.FromEnvironment(log)
	if err != nil {
		return nil, err
	}
	s := &System{role: role, cfg: cfg, log: log, clock: clock, token: l.token, journal: l.journal, sessions: l.sessions, started: time.Now(), failed: make(chan error, 4), fills: newFills()}
	s.mu.phase = api.HealthStarting
	if err := s.start(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start of the %s: %w", role.Words(), explainStart(cfg, err)), s.Close())
	}
	s.noteSettings(warnings)
	return s, nil
}

// start starts the parts in the order of the package comment.
func (s *System) start(ctx context.Context) error {
	lock, err := lockFolder(s.cfg.Data)
	if err != nil {
		return err
	}
	s.closing.add("data folder", lock.Close)
	if err := s.takeSockets(); err != nil {
		return err
	}
	for i, d := range s.cfg.Disks {
		if err := s.checkPlace(d); err != nil {
			return s.cfg.At(fmt.Sprint("disks.", i), err)
		}
	}
	dropUnusableListen(s)
	node, gateway, err := s.certificates()
	if err != nil {
		return err
	}
	if s.renewals, err = newRenewals(ctx, s, node, gateway); err != nil {
		return err
	}
	if err := s.startAdmin(); err != nil {
		return err
	}
	if s.role != api.RoleGateway {
		if err := s.startProvider(ctx, node); err != nil {
			return err
		}
	}
	if s.role == api.RoleProvider {
		gateway = node // a node looks at its cluster as itself
	}
	if err := s.startCluster(gateway); err != nil {
		return err
	}
	s.renewals.keep(s.cluster.client)
	checkReplicas(s)
	if err := s.startClones(); err != nil {
		return err
	}
	if s.role != api.RoleProvider {
		if err := s.startGateway(ctx, gateway); err != nil {
			return err
		}
	}
	if err := s.startAlerts(); err != nil {
		return err
	}
	return s.open(s.token)
}

// certificates loads what the role needs; role all makes its own.
func (s *System) certificates() (node, gateway *certs.Loaded, err error) {
	dir := CertsDir(s.cfg)
	if s.role == api.RoleAll {
		s.name = localGateway
		return ownCertificates(dir, s.clock.Now())
	}
	l, err := certs.Open(dir)
	if err != nil {
		return nil, nil, err
	}
	if s.clock.Shifted() {
		l.At(s.clock.Now)
	}
	if s.cfg.Name != "" && s.cfg.Name != l.Identity.Name {
		return nil, nil, s.cfg.At("name", fmt.Errorf("%w: --name is %q and the certificate in %s is of %q", api.ErrInvalid, s.cfg.Name, dir, l.Identity.Name))
	}
	want := certs.Node
	if s.role == api.RoleGateway {
		want = certs.Gateway
	}
	if l.Identity.Role != want {
		return nil, nil, fmt.Errorf("%w: the certificate in %s is of a %s, want a %s", api.ErrInvalid, dir, l.Identity.Role, want)
	}
	s.name = l.Identity.Name
	return l, l, nil
}

// packReserve is the space that packs leave free on a node's disk, so that what the cluster agrees on can still be
// written when they fill it: such a node refuses packs and stays a member.
const packReserve = 128 << 20

// startProvider opens the provider node and waits until its cluster works; a node that joins is waited for in the
// background, since it may be started before the others.
func (s *System) startProvider(ctx context.Context, l *certs.Loaded) error {
	places, err := s.cfg.Places()
	if err != nil {
		return err
	}
	opt := raftstore.Options{
		Name: l.Identity.Name, DataDir: filepath.Join(s.cfg.Data, "provider"),
		Listen: s.cfg.Listen, Advertise: advertised(s.cfg), TLS: l.TLS(),
		ReserveBytes: packReserve, ScrubEvery: time.Duration(s.cfg.ScrubEvery),
		DiskPlace:  func(path string) error { return s.outsideData(config.Disk{Place: path}) },
		DiskPlaces: places,
		Encryption: encryption(s.cfg.Encryption),
		Lending:    raftstore.Lending(s.cfg.Lending),
		Bucket:     bucketOf(s.cfg.S3),
		Bootstrap:  s.cfg.Bootstrap, ReplicationFactor: s.cfg.Replicas, KeepLast: s.cfg.KeepLast,
		Clones: nodeClones{s, l.Identity.Name}, Now: s.clock.Now, Logger: s.log.With("room", "provider"),
	}
	if s.cfg.Join != "" {
		opt.Join = []string{s.cfg.Join}
	}
	if s.role == api.RoleAll {
		if err := ownNodeOptions(&opt, s.cfg); err != nil {
			return err
		}
	}
	if err := s.enrollment(&opt, l); err != nil {
		return err
	}
	if err := s.rebuildWanted(ctx); err != nil {
		return err
	}
	log, err := newPortAudit(s)
	if err != nil {
		return err
	}
	opt.Audit = log
	node, err := raftstore.Open(opt)
	if err != nil {
		return err
	}
	s.provider = node
	s.closing.add("provider", node.Close)
	s.mu.Lock()
	s.mu.addresses.Provider = node.Address()
	s.mu.Unlock()
	if s.role == api.RoleAll {
		return awaitOwnNode(ctx, s, node)
	}
	return nil
}

// open opens the doors, says so, and leaves the run files.
func (s *System) open(token string) error {
	if s.gateway != nil {
		if err := s.startDoors(); err != nil {
			return err
		}
		s.closing.add("migration", s.gateway.migration.close)
		s.closing.add("waiting for commits", func() error {
			s.gateway.group.ReleaseSync()
			return nil
		})
	} else if err := s.startCloneDoors(); err != nil {
		return err
	}
	d := runfile.Daemon{Addresses: s.Addresses(), Token: token}
	if s.web != nil {
		d.Certificate = s.web.pem()
	}
	run, err := runfile.Announce(s.cfg.Data, d)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.mu.run = run
	s.mu.Unlock()
	s.setPhase(api.HealthOK)
	s.closing.add("run files", func() error {
		s.setPhase(api.HealthStopping)
		run.Withdraw()
		return nil
	})
	s.event("info", "system.ready", fmt.Sprintf("the %s is ready", s.role.Words()))
	return nil
}

// Close ends all parts in the reverse order of their start.
func (s *System) Close() error {
	s.setPhase(api.HealthStopping)
	return s.closing.close()
}

// Addresses returns where the system really listens.
func (s *System) Addresses() api.Addresses {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.addresses
}

func (s *System) phase() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.phase
}

func (s *System) setPhase(p string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.phase = p
}

// setOpening says what the start is at, and how far; nil when nobody can know.
func (s *System) setOpening(what string, p *api.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.opening, s.mu.progress = what, p
}

func (s *System) opening() (what string, p *api.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.mu.opening, "parts are being opened"), s.mu.progress
}

// event tells operators, in the journal and in the log.
func (s *System) event(level, kind, text string) {
	s.journal.Publish(api.Event{Level: level, Kind: kind, Text: text})
	at := map[string]slog.Level{"info": slog.LevelInfo, "warning": slog.LevelWarn, "error": slog.LevelError}[level]
	s.log.Log(context.Background(), at, text, "event", kind)
}

// fail ends the role: a part is gone without which it can not go on.
func (s *System) fail(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

// exists reports whether there is something at path.
func exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
