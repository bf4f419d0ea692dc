package gateway

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/appliance/gateway/volumes/regroup"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/appliance/protect/protectservice"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/shell"
)

// Gateway opens, creates, deletes and closes groups. Only the gateway changes the set and the
// states of its entries.
type Gateway struct {
	shared  *group.Shared
	proc    *daemon.Process
	cluster *cluster.Client
	groups  *group.Set
	watched []func(*group.Group) []gate.Op

	life     context.Context // ends when the gateway stops
	endLife  context.CancelFunc
	entering sync.Mutex     // makes checking life and adding to working atomic
	working  sync.WaitGroup // counts work on entries in the opening state
}

// New returns a gateway that has no groups until Start, and makes it the owner of the groups that
// use shared.
func New(groups *group.Set, shared *group.Shared) *Gateway {
	gw := &Gateway{shared: shared, proc: shared.Proc, cluster: shared.Cluster, groups: groups}
	shared.Owner = gw
	return gw
}

// Watch passes operations whose records are kept outside the groups to Gate.WatchAndShow of every
// group. It must be called before Start.
func (gw *Gateway) Watch(unfinished ...func(*group.Group) []gate.Op) {
	gw.watched = append(gw.watched, unfinished...)
}

// Start opens the groups. A group that fails to open does not affect the others. Start fails only
// if no group opens, and none of them is waiting for a restore because its directory is missing.
func (gw *Gateway) Start(ctx context.Context) error {
	if err := gw.shared.Open(); err != nil {
		return err
	}

	lostMemory, err := gw.shared.RecordBoot()
	if err != nil {
		return err
	}

	gw.life, gw.endLife = context.WithCancel(context.Background())
	gw.proc.Closers.Add("groups", gw.close)
	if err := gw.loadEntries(); err != nil {
		return err
	}

	// The schedules must already run during a restore for which the start waits.
	gw.proc.Closers.Every("limits of the link", settings.LimitTick, func(context.Context) { gw.shared.ApplyLimitSchedules(gw.groups.All()) })

	var now, later []*group.Entry
	for _, entry := range gw.groups.All() {
		if f := entry.Record.Get(); f.Act == group.ActRestore && f.Deleted == nil && len(gw.groups.All()) > 1 { // a restore may take hours, or wait for the cluster
			later = append(later, entry)
		} else if entry.Current().Err == nil {
			now = append(now, entry)
		}
	}

	if err := gw.open(ctx, now...); err != nil && (len(gw.groups.Serving())+len(later) == 0 && !errors.Is(err, group.ErrNoDirectory) || ctx.Err() != nil) {
		return err
	}

	for _, entry := range later {
		gw.working.Go(func() { _ = gw.open(gw.life, entry) }) // the entry records a failure
	}

	if lostMemory {
		gw.each((*group.Group).WarnLostWrites)
	}

	gw.cluster.OnPoll(func() { gw.each(migration.UpdateForecast) })
	gw.cluster.OnPoll(func() { gw.each((*group.Group).EndDecisionIfPurged) })
	gw.proc.Closers.Every("sending of access rules", cluster.PollInterval, func(ctx context.Context) { gw.each(func(g *group.Group) { g.AccessSender.Sync(ctx) }) })
	gw.proc.Closers.Every("settings at the provider", cluster.PollInterval, func(ctx context.Context) { gw.each(func(g *group.Group) { g.ProviderSettings.Sync(ctx) }) })
	gw.proc.Closers.Every("finishing of moves", cluster.PollInterval, regroup.New(gw.groups).FinishAll)
	gw.proc.Closers.Every("detaching the disks of deleted volumes", cluster.PollInterval, gw.groups.SweepOrphanedDisks)

	if err := gw.shared.ForgetUnconfigured(); err != nil {
		gw.proc.Log.Warn("cannot update the list of deleted volumes", "err", err)
	}
	return gw.checkConfiguredDisks()
}

func (gw *Gateway) each(f func(*group.Group)) {
	for _, g := range gw.groups.Serving() {
		f(g)
	}
}

// open takes entries from the opening state to serving or failed. It recovers all of them before
// starting any, so that the location of every volume is known before a configured volume is
// created.
func (gw *Gateway) open(ctx context.Context, entries ...*group.Entry) error {
	groups, errs := make([]*group.Group, len(entries)), make([]error, len(entries))
	daemon.InParallel(len(entries), func(i int) {
		entry := entries[i]
		if errs[i] = entry.Home.FinishRebase(protectservice.CarryOver); errs[i] != nil {
			return
		}

		lost, err := restoregroup.RestoreIfDecided(ctx, entry.Home, entry.Report)
		if err == nil {
			groups[i], err = group.Recover(entry.Home, entry.Current().Opened)
		}
		if err == nil {
			groups[i].CompleteAdoptedDisksAtStop(gw.life)
			restoregroup.ReportLost(groups[i], lost)
		}

		errs[i] = err
	})

	gw.recoverRegroupings(groups)
	gw.makeConfiguredVolumes(groups, errs)

	daemon.InParallel(len(entries), func(i int) {
		g := groups[i]
		if errs[i] == nil {
			g.Gate.Watch(func() []gate.Op { return gw.groups.UnfinishedRegroupings(g) })
			for _, unfinished := range gw.watched {
				g.Gate.WatchAndShow(func() []gate.Op { return unfinished(g) })
			}
			errs[i] = protectservice.Resume(g)
		}

		if errs[i] == nil && g.Path.NeedsRounds() {
			errs[i] = errProtectionLost(g)
		}
		if errs[i] == nil {
			errs[i] = g.Start(ctx, migration.Resume, restoregroup.ResumeFailback, protectservice.Watch, group.AnswerHandovers)
		}

		entries[i].Home.EndOpening()
		if errs[i] == nil {
			entries[i].Serve(g)
			_ = gw.proc.Files.RemoveAll(g.Home.ReplacedDir()) // the next opening tries again
			return
		}

		if g != nil {
			for _, v := range g.Path.Volumes() { // no host can find them, and a restore may bring them back as ordinary volumes
				gw.shared.Access.Unreserve(v.ID().UUID)
			}
			errs[i] = errors.Join(errs[i], g.Close())
		}

		entries[i].SetFailed(errs[i])
		errs[i] = fmt.Errorf("group %s: %w", entries[i].Name, errs[i])
	})

	return errors.Join(errs...)
}

func errProtectionLost(g *group.Group) error {
	return api.WithAdvice(fmt.Errorf("the group is the copy of a protected machine, but protection.json and its backup are missing in %s", g.Home.Dir()),
		api.Step("the recovery points are not affected, but the volumes may hold part of a round. Put back the files if you can. "+
			"Otherwise run this command, and then protect the machine again with --reuse", "weir group restore "+shell.Word(g.Name)))
}

// enter registers work on an entry, which the caller ends with working.Done. It returns false if
// the gateway is stopping.
func (gw *Gateway) enter() bool {
	gw.entering.Lock()
	defer gw.entering.Unlock()
	if gw.life.Err() != nil {
		return false
	}
	gw.working.Add(1)
	return true
}

// Reopen closes a group and opens it again in the background, which carries out the decision in its
// record. After Reopen returns, lookups no longer find g.
func (gw *Gateway) Reopen(g *group.Group) {
	entry := gw.groups.Named(g.Name)
	for gw.life.Err() == nil {
		st := entry.Current()
		if st.Err != nil || !st.Opened.Equal(g.Opened) {
			return
		}
		if st.Group == g && gw.proc.CheckStarted() == nil {
			defer gw.groups.BeginChange()()
			gw.reopenLocked(entry, st)
			return
		}
		time.Sleep(daemon.StartPoll) // a resumed failback can finish before the system has started
	}
}

// reopenLocked does nothing if the entry has left the state was or the gateway is stopping, because
// the next opening reads the record anyway.
func (gw *Gateway) reopenLocked(entry *group.Entry, was *group.EntryState) {
	if !gw.enter() {
		return
	}

	if !entry.Begin(was, "reopening the group") {
		gw.working.Done()
		return
	}

	go func() {
		defer gw.working.Done()
		if g := was.Group; g != nil {
			if err := g.Stop("is reopened with its group"); err != nil {
				g.Event("warning", "group.closed", fmt.Sprintf("group %s was not closed cleanly, and its log is recovered: %v", g.Name, err))
			}
		}
		_ = gw.open(gw.life, entry) // the entry records a failure
	}()
}

// Serves reports whether the named group is open and the system has started.
func (gw *Gateway) Serves(group string) bool {
	_, err := gw.groups.Find(group)
	return err == nil
}

// VolumeAt implements group.Owner with group.Set.VolumeAt.
func (gw *Gateway) VolumeAt(d config.Disk) string { return gw.groups.VolumeAt(d) }

// finish waits until no entry is opening, and then calls end for each serving group.
func (gw *Gateway) finish(end func(*group.Group) error) error {
	gw.entering.Lock()
	gw.endLife()
	gw.entering.Unlock()

	gw.working.Wait()
	groups := gw.groups.Serving()
	errs := make([]error, len(groups))
	daemon.InParallel(len(groups), func(i int) {
		if err := end(groups[i]); err != nil {
			errs[i] = fmt.Errorf("group %s: %w", groups[i].Name, err)
		}
	})

	return errors.Join(errs...)
}

// Release ends everything that hosts may be waiting for. It must be called before the frontends
// close, because they wait for their hosts.
func (gw *Gateway) Release() error { return gw.finish((*group.Group).Release) }

func (gw *Gateway) close() error { return gw.finish((*group.Group).Close) }

// recoverRegroupings decides which group has each volume that was moving when the groups were last open.
// groups has nil for those that did not open.
func (gw *Gateway) recoverRegroupings(groups []*group.Group) {
	var paths []*intercept.Group
	for _, g := range groups {
		if g != nil {
			paths = append(paths, g.Path)
		}
	}

	stayed, err := intercept.RecoverRegroupings(paths)
	for _, name := range stayed {
		gw.proc.Event("warning", "volume.not_moved", api.Step(fmt.Sprintf("the move of volume %s was interrupted and is undone; to repeat it, run", name),
			"weir volume move "+shell.Word(name)+" --group GROUP"))
	}

	if err != nil {
		gw.proc.Event("error", "volume.not_moved", fmt.Sprintf("an interrupted move continues at the next start: %v", err))
	}
}

// SetLimit implements admin.Groups.
func (gw *Gateway) SetLimit(_ context.Context, change api.LimitChange) (api.Link, error) {
	if err := gw.shared.ChangeLimit(change); err != nil {
		return api.Link{}, err
	}
	return gw.shared.Link(), nil
}
