package appliance

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/appliance/revert"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// group is one consistency group from its opening to its close: its write path, and what carries that to the provider. Its entry owns
// it. It calls what is common and knows no other group. Its fields are set before it serves; each part guards its own state.
type group struct {
	home *groupHome

	// Shortcuts to fields of the home:
	proc    *process
	cluster *cluster
	shared  *common
	name    string
	record  *record[groupFile]

	opened  time.Time
	closing closing

	path     *intercept.Group
	parted   parted
	gate     *gate.Gate
	hooks    *hooks
	limiter  *limiter
	reverter *revert.Reverter

	missing      *missingDisks
	accessSender *accessSender
	late         *latePoints

	operations  []operation
	cutoverDone atomic.Bool

	// Nil with replication off:
	shipper   *replicate.Shipper
	client    *rpc.Client
	remote    *replicate.Remote // the shipper's provider
	comparing *comparing        // for an overwrite

	making struct {
		sync.Mutex
		names map[string]bool // of points that are on their way to the cluster
	}
}

func newGroup(home *groupHome, opened time.Time) *group {
	g := &group{home: home, proc: home.proc, cluster: home.cluster, shared: home.shared, name: home.name, record: home.record, opened: opened}
	g.hooks, g.accessSender, g.gate = &hooks{home: home, proc: home.proc, parted: &g.parted}, &accessSender{g: g}, gate.New(home.name)
	return g
}

// event publishes an event about this group.
func (g *group) event(level, kind, text string) { g.home.event(level, kind, text) }

// close closes everything that the group has started, without waiting for hosts.
func (g *group) close() error { return g.closing.close() }

// applyLimitSchedule applies the bandwidth limit that the group's schedule has for the current time.
func (g *group) applyLimitSchedule() { g.limiter.step(time.Now()) }

// recoverGroup opens the write path of a group. Nothing is shipped or fenced before start.
func recoverGroup(home *groupHome, opened time.Time) (_ *group, err error) {
	g := newGroup(home, opened)
	if g.path, err = home.openPath(); err != nil {
		return nil, err
	}
	g.closing.add("write path", g.closeGroup)

	return g, nil
}

// start makes a recovered group ready for hosts, and begins to ship.
// Each function in resume attaches an operation, and continues what an earlier process left of it.
func (g *group) start(ctx context.Context, resume ...func(*group) error) (err error) {
	if err := g.applyWrites(); err != nil {
		return err
	}
	g.path.SetReplication(bool(g.proc.cfg.Replication))
	g.applyMode()
	g.path.SetThrottle(g.record.get().Throttle)
	if err := startLimiter(g); err != nil {
		return err
	}
	if g.reverter, err = revert.Open(revert.Options{Dir: g.home.folder(), Group: g.path, Access: g.shared.access, Event: g.event}); err != nil {
		return err
	}
	g.closing.add("revert", g.reverter.Close)
	awaitLogBudget(ctx, g.path)
	if g.proc.cfg.Replication {
		g.fenceIfReadOnly()
		if err := g.startShipper(); err != nil {
			return err
		}
	}
	g.gate.Watch(g.unfinished)
	for _, attach := range resume {
		if err := attach(g); err != nil {
			return err
		}
	}
	g.late = newLatePoints()
	g.closing.add("points on their way", g.late.close)
	g.missing = addMissingDisks(g, g.proc.cfg.Disks)
	g.closing.add("adding of disks", g.missing.close)
	g.hooks.startOwed(&g.closing)
	g.closing.add("running operations", func() error {
		g.gate.Close()
		return nil
	})
	return nil
}

// release fails what hosts wait for, a commit or a cutover, so that their sessions can end.
func (g *group) release() error {
	g.path.ReleaseSync()
	g.gate.Close()
	var errs []error
	for _, op := range g.operations {
		errs = append(errs, op.stop())
	}
	return errors.Join(errs...)
}

// stop ends the sessions of a group that no host finds any more, and closes it.
func (g *group) stop(why string) error {
	released, volumes := g.release(), g.path.Volumes()
	for _, v := range volumes {
		for { // the files stay open for as long as a request is with them
			reopen, err := g.shared.dropSessions(context.Background(), v, why)
			if err == nil {
				defer reopen()
				break
			}
			g.proc.log.Warn("a group waits for its hosts before it closes", "group", g.name, "error", err)
		}
	}
	err := errors.Join(released, g.closing.close())
	for _, v := range volumes {
		g.shared.access.Unreserve(v.ID().UUID) // by a revert that has stopped; the next opening reserves what it still needs
	}
	g.home.traffic.Sent.Store(0) // compared with what hosts wrote, which is counted from the opening
	g.home.traffic.Received.Store(0)
	return err
}

// startShipper runs the shipper until its end; one that ends by itself is an event, not the end of the role: hosts
// still read, and a fenced or broken group refuses writes by itself.
func (g *group) startShipper() error {
	client, hangUp, err := g.cluster.dial(&g.home.traffic)
	if err != nil {
		return err
	}
	g.client = client
	g.closing.add("connection to the provider", hangUp)
	packaging, chosen := g.shared.codec, g.shared.file.get()
	packaging.Logger = g.proc.log.With("room", "codec", "group", g.name)
	file, remote := g.record.get(), replicate.NewRemote(g.client)
	remote.Now = g.proc.clock.Now
	g.remote = remote
	g.comparing = &comparing{Content: remote, at: make(map[ident.VolumeID]int64)}
	g.shipper = replicate.NewShipper(replicate.Options{
		Group: g.path, GroupName: g.name, Provider: remote, Content: g.comparing,
		Gateway: g.shared.gatewayID, GatewayName: g.proc.certName, Cluster: file.Cluster,
		OnCluster: func(c ident.ClusterID) error {
			return g.record.change(func(f *groupFile) { f.Cluster = c })
		},
		Act: g.act(file), Holder: file.holder(g.shared.gatewayID), OnAct: g.actDone,
		Term: file.Granted.termOf(g.path.ID()), OnTerm: g.keepTerm, OnWentBack: g.clusterWentBack,
		Pool: g.shared.shippers, Weight: g.home.weight(), Limited: g.home.traffic.Limited,
		SendAll: g.proc.cfg.Lending == "off", Codec: packaging, Carried: g.home.traffic.Carried,
		Logger: g.proc.log.With("room", "replicate", "group", g.name),
	})
	g.shipper.SetSensitivity(chosen.sensitivities())
	g.closing.run("shipper", func(ctx context.Context) {
		if err := g.shipper.Run(ctx); err != nil {
			g.shipperEnded(err)
		}
	})
	return nil
}

// volume returns a volume by name or UUID.
func (g *group) volume(name string) (*intercept.Volume, error) {
	if v := volumeIn(g.path, name); v != nil {
		return v, nil
	}
	return nil, noVolume(name)
}

func volumeIn(path *intercept.Group, name string) *intercept.Volume {
	for _, v := range path.Volumes() {
		if v.Name() == name || isUUID(name, v.ID().UUID) {
			return v
		}
	}
	return nil
}

func isUUID(text string, id ident.UUID) bool { return len(text) >= 2*len(id) && text == id.String() }

func noVolume(name string) error { return fmt.Errorf("%w: volume %q", api.ErrNotFound, name) }

// closeGroup closes the group. That it was fenced is known.
func (g *group) closeGroup() error {
	if err := g.path.Close(); !errors.Is(err, target.ErrFenced) {
		return err
	}
	return nil
}
