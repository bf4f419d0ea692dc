package group

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/restore/revert/reverter"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// Group is one consistency group while it is open: its write path, and the shipper that replicates
// it to the provider. Its fields are set before it serves, and each component guards its own state.
type Group struct {
	Home *Home

	// Shortcuts to fields of the home:
	Proc    *daemon.Process
	Cluster *cluster.Client
	Shared  *Shared
	Name    string
	Record  *Stored[Record]

	Opened    time.Time
	decisions int // of the record, when the group was opened
	closing   daemon.Closers

	Path     *intercept.Group
	Diverged divergence
	Gate     *gate.Gate
	Hooks    *hooks
	Reverter *reverter.Reverter

	Disks           *disks.Manager
	ConfiguredDisks *disks.Adder

	Settings         *settings.Manager
	AccessSender     *settings.Sender
	ProviderSettings *settings.ProviderCopy
	settingsLoader   *settings.Loader

	late      *latePoints
	checks    *checks
	machine   machineHistory
	scrambled scrambleCounts
	lastWrite atomic.Uint64 // see AnnounceLastWrite; 0 unless it is in effect

	operations      []Operation
	cutoverTo       atomic.Pointer[Destination] // nil unless the latest migration is done
	migrationClosed atomic.Bool
	protector       atomic.Pointer[Protector] // nil unless the group is the copy of a machine

	// Nil if replication is off:
	Shipper   *replicate.Shipper
	client    *rpc.Client
	Remote    *replicate.Remote // the shipper's provider
	comparing *compareProgress  // progress of an overwrite

	making struct {
		sync.Mutex
		names map[string]bool // names of points that are not committed yet
	}
}

func newGroup(home *Home, opened time.Time) *Group {
	g := &Group{
		Home:    home,
		Proc:    home.Proc,
		Cluster: home.Cluster,
		Shared:  home.Shared,
		Name:    home.Name,
		Record:  home.Record,
		Opened:  opened,
	}

	g.checks, g.decisions = newChecks(), home.Record.Get().decisions
	g.Hooks = &hooks{home: home, proc: home.Proc, diverged: &g.Diverged}
	g.Gate = gate.New(home.Name)
	return g
}

// Event publishes an event about this group.
func (g *Group) Event(level, kind, text string) { g.Home.Event(level, kind, text) }

// Close closes everything that the group has started, without waiting for hosts.
func (g *Group) Close() error { return g.closing.Close() }

// Recover opens the write path of a group. Nothing is shipped or fenced before Start.
func Recover(home *Home, opened time.Time) (_ *Group, err error) {
	g := newGroup(home, opened)
	if g.Path, err = home.OpenPath(); err != nil {
		return nil, err
	}
	g.closing.Add("write path", g.closeGroup)
	g.closing.Add("checks of the volumes", g.checks.close)
	g.connectDisks()
	g.connectSettings()
	g.loadMachine()
	return g, nil
}

// Start makes a recovered group ready for hosts, and begins to ship.
// Each function in resume attaches an operation, and continues what an earlier process left of it.
func (g *Group) Start(ctx context.Context, resume ...func(*Group) error) (err error) {
	if err := g.ApplyWrites(); err != nil {
		return err
	}

	g.Path.SetReplication(bool(g.Proc.Config.Replication))
	if err := g.Settings.Apply(); err != nil {
		return err
	}
	if err := g.noteArrival(); err != nil {
		return fmt.Errorf("preparing for the settings of group %s: %w", g.Name, err)
	}

	g.settingsLoader.Start(ctx)

	if g.Reverter, err = reverter.Open(reverter.Options{
		Name:   g.Name,
		Files:  g.Proc.Files,
		Dir:    g.Home.Dir(),
		Group:  g.Path,
		Access: g.Shared.Access,
		Event:  g.Event,
	}); err != nil {
		return err
	}

	g.closing.Add("revert", g.Reverter.Close)
	awaitLogBudget(ctx, g.Path)
	g.fenceIfReadOnly()

	if g.Proc.Config.Replication {
		g.closing.Add("list of hosts", func() error {
			g.sendHostLists(context.Background())
			return nil
		})

		g.Path.SetRepairSource(g.readFromProvider)
		if err := g.startShipper(); err != nil {
			return err
		}
	}

	g.Gate.Watch(g.unfinished)
	for _, attach := range resume {
		if err := attach(g); err != nil {
			return err
		}
	}

	g.late = newLatePoints()
	g.closing.Add("points on their way", g.late.close)
	g.ConfiguredDisks = g.Disks.StartAdder(g.Proc.Config.Disks)
	g.closing.Add("adding of disks", g.ConfiguredDisks.Close)
	g.Hooks.startPending(&g.closing)

	g.closing.Add("running operations", func() error {
		g.Gate.Close()
		return nil
	})

	return nil
}

// Release fails the requests that wait for a commit or a cutover, and stops long operations, so
// that the hosts' sessions can end.
func (g *Group) Release() error {
	g.Path.ReleaseSync()
	g.Gate.Close()
	var errs []error
	for _, op := range g.operations {
		errs = append(errs, op.Stop())
	}
	return errors.Join(errs...)
}

// Stop ends the sessions of a group that lookups no longer find, and closes the group.
func (g *Group) Stop(why string) error {
	released, volumes := g.Release(), g.Path.Volumes()
	for _, v := range volumes {
		for { // the files must stay open while any request uses them
			reopen, err := g.Shared.DropSessions(context.Background(), v, why)
			if err == nil {
				defer reopen()
				break
			}
			g.Proc.Log.Warn("a group waits for its hosts before it closes", "group", g.Name, "err", err)
		}
	}

	err := errors.Join(released, g.closing.Close())
	for _, v := range volumes {
		g.Shared.Access.Unreserve(v.ID().UUID) // reserved by a stopped revert; the next opening reserves again if needed
	}

	g.Home.Traffic.Sent.Store(0) // it is compared with the bytes that hosts wrote, which also restart at zero
	g.Home.Traffic.Received.Store(0)
	return err
}

// startShipper runs the shipper in the background. If the shipper ends by itself, the role keeps
// running: hosts can still read, and a fenced or broken group refuses writes.
func (g *Group) startShipper() error {
	if err := g.leaveLostCluster(); err != nil {
		return err
	}

	client, hangUp, err := g.Cluster.Dial(&g.Home.Traffic)
	if err != nil {
		return err
	}

	g.client = client
	g.closing.Add("connection to the provider", hangUp)
	packaging, chosen := g.Shared.codec, g.Shared.File.Get()
	packaging.Logger = g.Proc.Log.With("component", "codec", "group", g.Name)
	file, remote := g.Record.Get(), replicate.NewRemote(g.client)
	remote.Now, remote.Ballot = g.Proc.Clock.Now, g.Proc.HeldBallot
	g.Remote = remote
	g.comparing = &compareProgress{Content: remote, at: make(map[ident.VolumeID]int64)}

	g.Shipper = replicate.NewShipper(replicate.Options{
		Group:        g.Path,
		GroupName:    g.Name,
		Provider:     g.provider(file),
		Content:      g.comparing,
		ConfirmFence: remote.ConfirmFence,
		Gateway:      g.Shared.GatewayID,
		GatewayName:  g.Proc.CertName,
		Cluster:      file.Cluster,
		OnCluster: func(c ident.ClusterID) error {
			return g.Record.Change(func(f *Record) { f.Cluster = c })
		},
		Act:          g.act(file),
		Holder:       file.holder(g.Shared.GatewayID),
		OnAct:        g.actDone,
		Term:         file.Granted.termOf(g.Path.ID()),
		OnTerm:       g.recordTerm,
		OnWentBack:   g.clusterWentBack,
		OnResync:     g.resynced,
		BeforeCommit: g.beforeCommit,
		OnEmpty:      g.ProviderSettings.NoteEmpty,
		Rebase:       g.rebase,
		Pool:         g.Shared.shippers,
		Weight:       g.Home.weight(),
		Limited:      g.Home.Traffic.Limited,
		SendAll:      g.Proc.Config.Lending == "off",
		Codec:        packaging,
		Carried:      g.Home.Traffic.Delivered,
		Waiting:      g.Home.Traffic.Waiting,
		Logger:       g.Proc.Log.With("component", "replicate", "group", g.Name),

		Throttled:        g.throttledByOwnLimit,
		FirstRoundLeft:   g.firstRoundLeft,
		FirstRoundSample: g.FirstCopySample,
	})

	g.Home.Traffic.SetPriority(g.Shipper.Priority)
	g.Shipper.SetSensitivity(chosen.Sensitivities())

	g.closing.Run("shipper", func(ctx context.Context) {
		if g.Proc.MayReplicate != nil {
			select {
			case <-g.Proc.MayReplicate:
			case <-ctx.Done():
				return
			}
		}
		if err := g.Shipper.Run(ctx); err != nil {
			g.shipperEnded(err)
		}
	})

	return nil
}

// beforeCommit implements replicate.Options.BeforeCommit.
func (g *Group) beforeCommit(ctx context.Context, term uint64, end ident.Seq) {
	g.AccessSender.BeforeCommit(ctx)
	g.sendMachine(ctx, term, end)
}

// Volume returns a volume by name or UUID.
func (g *Group) Volume(name string) (*intercept.Volume, error) {
	if v := VolumeIn(g.Path, name); v != nil {
		return v, nil
	}
	return nil, NoVolume(name)
}

// VolumeIn returns the volume of path with the given name or UUID, or nil.
func VolumeIn(path *intercept.Group, name string) *intercept.Volume {
	for _, v := range path.Volumes() {
		if v.Name() == name || isUUID(name, v.ID().UUID) {
			return v
		}
	}
	return nil
}

func isUUID(text string, id ident.UUID) bool { return len(text) >= 2*len(id) && text == id.String() }

// NoVolume returns the error for a volume that does not exist.
func NoVolume(name string) error { return fmt.Errorf("%w: volume %q", api.ErrNotFound, name) }

// closeGroup closes the write path. It ignores ErrFenced, which has already been reported.
func (g *Group) closeGroup() error {
	if err := g.Path.Close(); !errors.Is(err, target.ErrFenced) {
		return err
	}
	return nil
}

// CheckDetached returns an error while hosts are attached to a volume.
func (g *Group) CheckDetached(id ident.UUID, name string) error {
	var errs []error
	for _, p := range g.Shared.Access.Sessions() {
		if p.Volume == id && p.Name == name {
			errs = append(errs, fmt.Errorf("%w: volume %s is attached by %s (session %d)", api.ErrConflict, name, p.Client, p.ID))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return api.Advise(errors.Join(errs...), "detach it there first, or add --drop-sessions")
}

// ApplyWrites applies the per-volume write mode to the volumes that have one. The others keep the
// configured mode.
func (g *Group) ApplyWrites() error {
	kept := g.Shared.File.Get().Writes
	for _, v := range g.Path.Volumes() {
		if own, ok := kept[v.ID().UUID]; ok {
			if err := v.SetCached(own == config.WritesCached); err != nil {
				return err
			}
		}
	}
	return nil
}

// budgetPatience is how long a start keeps hosts waiting for a write log that exceeds its budget.
const budgetPatience = 15 * time.Second

// awaitLogBudget lets a write log that exceeds its budget shrink before hosts write. Every start
// opens a new segment regardless of the budget, and destaging yields to hosts, so a machine that
// crashes repeatedly would otherwise fill its disk with segments.
func awaitLogBudget(ctx context.Context, g *intercept.Group) {
	ctx, cancel := context.WithTimeout(ctx, budgetPatience)
	defer cancel()
	for tick := time.Tick(20 * time.Millisecond); ; <-tick {
		if p := g.Pending(); p.LogUsed <= p.LogBudget || p.NoSpace != "" { // on a full disk, only hosts can free space
			return
		}
		if _, err := g.Seal(ctx, ""); err != nil { // the time is up, or the group has failed and reports that itself
			return
		}
	}
}
